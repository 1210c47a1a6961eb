## a sparse file in the pax format is never unpacked under another name
truncate -s 3M holes; echo end >> holes; tar --sparse --format=pax -cf holes.tar holes
declare archive 'path = "/srv/holes"; source = "holes.tar"'
exits 1 apply; says 'sparse file'; test ! -e /srv/holes

## tar was given a file twice
mkdir app; echo one > app/conf; tar -cf twice.tar app app/conf
settles archive 'path = "/srv/twice"; source = "twice.tar"'; grep one /srv/twice/app/conf
