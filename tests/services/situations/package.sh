## `recommends` cannot hold for a package file
build_package single 1.0 single.deb
declare package 'name = "single"; apt {; source = "./single.deb"; recommends = false; }'
exits 65 apply; says Install-Recommends
