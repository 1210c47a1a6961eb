sql() { PGPASSWORD=first psql -h 127.0.0.1 -U "$1" shop -Atc "$2"; }
as_postgres() { (cd /; runuser -u postgres -- psql -Atc "$1"); }
{
    echo 'role "postgresql" { databases = { shop = { password = sensitive("first") } } }'
    resource postgres_role reader 'name = "reader"; password = sensitive("first"); member_of = ["pg_monitor"]; create_databases = true
        meta {; require = [role.postgresql]; removed = "delete"; }'
} | write keep
cp site.hcl whole.hcl; applies 2
sql shop 'create table note as select 7'; as_postgres "alter role reader valid until '2999-01-01' connection limit 9"
roles() { as_postgres "select to_jsonb(r) - 'oid', pg_has_role(oid, 'pg_monitor', 'member') from pg_authid r order by rolname"; }
roles > before

write keep < /dev/null; applies 2; cat output
not sql shop 'select 1'; not sql reader 'select 1'
test "$(grep -c 'no longer declared: role' output)" = 1; grep 'role.postgresql; .*postgres_database.* (shop).*service.postgresql' output
applies 0; not grep 'left in place' output

undo > output; cat output; grep 'the access of `postgres_role.reader` is valid again' output
test "$(sql shop 'table note')" = 7; sql reader 'select 1'; roles | diff before -

# The rollback of a failed run gives no login back.
cp whole.hcl site.hcl; applies 0
resource exec broken 'command = ["/bin/false"]; creates = "/srv/never"' | write keep
exits 1 apply --allow-removals --undo-on-failure; cat output
not sql shop 'select 1'; not sql reader 'select 1'
