## `recommends` cannot hold for a package file
build_package single 1.0 single.deb
declare package 'name = "single"; apt {; source = "./single.deb"; recommends = false; }'
exits 65 apply; says Install-Recommends

## the architecture of the node itself
mkdir -p /srv/native/tree/DEBIAN; own=$(dpkg --print-architecture)
printf 'Package: native\nVersion: 1\nArchitecture: %s\nMaintainer: x\nDescription: x\n' $own > /srv/native/tree/DEBIAN/control
dpkg-deb -b /srv/native/tree /srv/native/native.deb; index /srv/native
echo 'deb [trusted=yes] file:/srv/native ./' > /etc/apt/sources.list.d/native.list
declare package "name = \"native\"; architecture = \"$own\""; exits 2 apply; exits 0 apply
rm /etc/apt/sources.list.d/native.list; dpkg -s native

## a held package is upgraded from a file only on request
build_package fixed 1.0 old.deb; build_package fixed 2.0 new.deb; dpkg -i old.deb; apt-mark hold fixed
from_file='name = "fixed"; apt {; source = "./new.deb"; }'
declare package "$from_file"; exits 1 apply; grep 1.0 /usr/share/fixed/version
settles package "when_held = \"change\"; $from_file"; grep 2.0 /usr/share/fixed/version; apt-mark showhold | grep fixed
