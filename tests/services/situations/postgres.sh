pg_isready -t 60

## the role `PUBLIC`
psql -c 'CREATE DATABASE open'; psql open -c 'CREATE TABLE news ()'
settles postgres_grant 'role = "PUBLIC"; database = "open"; on = "tables"; privileges = ["select"]'
test "$(psql open -c "SELECT has_table_privilege('public', 'news', 'select')")" = t

## an absent role has privileges that somebody has granted by hand
psql -c 'CREATE DATABASE "a shop"' -c 'CREATE ROLE reader' -c 'GRANT CONNECT ON DATABASE "a shop" TO reader'
psql -d 'a shop' -c 'CREATE TABLE orders ()' -c 'GRANT SELECT ON orders TO reader'
declare postgres_role 'name = "reader"; ensure = "absent"'
exits 2 plan; says 'no undo'; exits 2 apply
test -z "$(psql -c "SELECT 1 FROM pg_roles WHERE rolname = 'reader'")"; psql -d 'a shop' -c 'TABLE orders'

## an absent role keeps what it owns
psql -c 'CREATE DATABASE books' -c 'CREATE ROLE clerk LOGIN'
psql books -c 'CREATE TABLE own ()' -c 'ALTER TABLE own OWNER TO clerk' -c 'CREATE TABLE other ()' -c 'GRANT SELECT ON other TO clerk'
declare postgres_role 'name = "clerk"; ensure = "absent"'
exits 1 apply; psql books -c 'TABLE own'

## an absent grant of a dropped role
psql -c 'CREATE DATABASE left_behind'
declare postgres_grant 'role = "gone"; database = "left_behind"; on = "database"; privileges = ["connect"]; ensure = "absent"'
exits 0 apply; not grep warning output

## a password that is already a hash
psql -c "CREATE ROLE hashed LOGIN PASSWORD 'secret'"; stored() { psql -c "SELECT rolpassword FROM pg_authid WHERE rolname = 'hashed'"; }
before=$(stored)
for hash in "$before" md50123456789abcdef0123456789abcdef; do
    declare postgres_role "name = \"hashed\"; password = sensitive(\"$hash\")"
    exits 1 plan; exits 1 apply; says 'already a hash'; test "$(stored)" = "$before"
done

## a database that is read-only by default
psql -c 'CREATE DATABASE frozen' -c 'CREATE ROLE visitor'; psql frozen -c 'CREATE TABLE old ()'
psql -c 'ALTER DATABASE frozen SET default_transaction_read_only = on'
settles postgres_grant 'role = "visitor"; database = "frozen"; on = "tables"; privileges = ["select"]'
test "$(psql frozen -c "SELECT has_table_privilege('visitor', 'old', 'select')")" = t
