site='name = "site"; url = "http://127.0.0.1:1"'
list=/etc/apt/sources.list.d/site.sources

## a private list stays private, and a pin by hand stays
printf 'Types: deb\nURIs: http://127.0.0.1:2\nSuites: ./\n' > $list; chmod 600 $list
printf 'Package: tool\nPin: version 1\nPin-Priority: 1001\n' > /etc/apt/preferences.d/site
declare repository "$site"; exits 2 apply; exits 0 apply; test "$(stat -c %a $list)" = 600
declare repository "$site; priority = 600"; exits 1 apply; says 'other pins'
declare repository 'name = "site"; ensure = "absent"'; exits 2 apply
test ! -e $list; grep tool /etc/apt/preferences.d/site

## a private key is not published
printf -- '-----BEGIN PGP PRIVATE KEY BLOCK-----\n' > key.asc
declare repository "$site; key = \"key.asc\""; exits 1 apply; says 'private key'
test ! -e /etc/apt/keyrings/site.asc

## the short form of a PPA
declare repository 'name = "team"; url = "ppa:team/tools"'; exits 65 apply; says launchpadcontent

## the pin of an address with a login names its host
declare repository 'name = "login"; url = "http://127.0.0.2:1"; priority = 600'; exits 2 apply
grep -x 'Pin: origin "127.0.0.2"' /etc/apt/preferences.d/login
declare repository 'name = "login"; ensure = "absent"'; exits 2 apply

## a pin does not reach a second repository of the same run
declare repository 'name = "one"; url = "http://127.0.0.3:1/one"; priority = 600' repository 'name = "two"; url = "http://127.0.0.3:1/two"'
not runtime apply > output 2>&1; says 'same host'; test ! -e /etc/apt/preferences.d/one

## a misspelled component
mkdir -p /srv/parts/dists/one/main/binary-amd64; cd /srv/parts/dists/one; : > main/binary-amd64/Packages
apt-ftparchive -o APT::FTPArchive::Release::Components=main release . > /srv/parts/Release; mv /srv/parts/Release .; cd /root/site
echo 'deb [trusted=yes] file:/srv/parts one mian' > /etc/apt/sources.list.d/parts.list
declare package 'name = "in-parts"'; exits 1 apply; rm /etc/apt/sources.list.d/parts.list; says "component 'mian'"

## a removal keeps a list of the same name that somebody has written
echo 'deb http://127.0.0.4:1 stable main' > /etc/apt/sources.list.d/vendor.list
other='path = "/srv/other"; content = ""'
declare file "$other" repository 'name = "vendor"; url = "http://127.0.0.4:1"; suites = ["next"]; components = ["main"]'; exits 2 apply
declare file "$other"; exits 2 apply --allow-removals
test ! -e /etc/apt/sources.list.d/vendor.sources; rm /etc/apt/sources.list.d/vendor.list

## a login in the address
declare repository 'name = "paid"; url = "https://ann:secret@example.org/debian"'; exits 65 apply; says auth.conf.d
