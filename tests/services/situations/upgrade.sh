## a new version needs the removal of another package
mkdir /srv/packages; cd /srv/packages
for name in front rival; do build_package $name 1.0 /tmp/$name.deb; dpkg -i /tmp/$name.deb; done
build_package front 2.0 front.deb; dpkg-deb -R front.deb tree; echo 'Conflicts: rival' >> tree/DEBIAN/control; dpkg-deb -b tree front.deb
{ dpkg-deb -f front.deb; echo "Filename: ./front.deb"; echo "Size: $(stat -c %s front.deb)"; } > Packages
rm -f /etc/apt/sources.list.d/*; echo 'deb [trusted=yes] file:/srv/packages ./' > /etc/apt/sources.list; apt-get update; cd /root/site
declare upgrade ''; exits 0 apply; says 'another package would be removed: front;'
declare upgrade 'exclude = ["front"]'; exits 0 apply; not grep warning output
