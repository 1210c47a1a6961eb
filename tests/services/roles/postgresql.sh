settle << 'END'
role "firewall" {}
role "postgresql" {
  databases = { shop = { password = sensitive("first"), extensions = ["pg_trgm"] }, blog = {} }
}
END
sql() { outside env PGPASSWORD="$1" PGCONNECT_TIMEOUT=2 psql -h 10.0.0.2 -U shop "${3:-shop}" -Atc "$2"; }
PGPASSWORD=first psql -h localhost -U shop -c "create table note as select show_trgm('a')"
not is_open 5432

change '  databases =' 'from = ["10.0.0.1"]\nextra_config = "work_mem = 9MB"\ndatabases ='
test "$(sql first 'show work_mem')" = 9MB; not sql first 'select 1' blog

cp site.hcl right.hcl; sed -i s/work_mem/wrong/ site.hcl; exits 1 apply; cp right.hcl site.hcl
change first second
sql second 'table note'; not sql first 'select 1'
change 'password = sensitive("second"),' ''; not sql second 'select 1'
change 'extensions =' 'password = sensitive("second"), &'

# A second manifest has a database of its own.
cat > other.hcl << 'END'
manifest {
  name    = "other"
  removed = "delete"
}
role "postgresql" {
  databases    = { wiki = { password = sensitive("third") } }
  from         = ["10.0.0.1"]
  extra_config = "work_mem = 9MB"
}
END
exits 2 apply other.hcl; exits 0 apply; exits 0 apply other.hcl
outside env PGPASSWORD=third psql -h 10.0.0.2 -U wiki -c 'select 1'; sql second 'table note'
sed -i '5,$d' other.hcl; exits 2 apply other.hcl --allow-removals; sql second 'table note'; exits 0 apply

# A right that somebody has given by hand ends.
su postgres -c 'psql -c "alter role shop superuser"'; exits 2 apply
test "$(sql second 'show is_superuser')" = off

# A login ends in a run that restarts the server.
change 'blog = {}' 'blog = { password = sensitive("a\\n\\";b") }'
blog() { PGPASSWORD=$(printf 'a\n";b') psql -h localhost -U blog -c 'select 1'; }; blog
sed -i 's/, blog = .*/ }/; s/9MB/8MB/' site.hcl; exits 2 apply; not blog

# Logins that own a database cannot be dropped.
sed -i '5,$d' site.hcl; echo 'role "firewall" {}' >> site.hcl
exits 2 apply --allow-removals
not is_open 5432; not env PGPASSWORD=second psql -h localhost -U shop -c 'select 1'
test -d /var/lib/postgresql/*/main/base
