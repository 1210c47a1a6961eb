## a sparse file in the pax format is never unpacked under another name
truncate -s 3M holes; echo end >> holes; tar --sparse --format=pax -cf holes.tar holes
declare archive 'path = "/srv/holes"; source = "holes.tar"'
exits 1 apply; says 'sparse file'; test ! -e /srv/holes
