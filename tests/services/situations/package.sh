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
