## the target is another path of a choice
touch /usr/bin/one /usr/bin/two
update-alternatives --install /usr/bin/pick pick /bin/one 1; update-alternatives --install /usr/bin/pick pick /bin/two 2
settles alternative 'name = "pick"; target = "/usr/bin/one"'
test "$(realpath /usr/bin/pick)" = /usr/bin/one
