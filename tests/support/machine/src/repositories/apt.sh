# $1: packages as `NAME VERSION, …`; $2: `configure`, or nothing that matters.
mkdir -p /srv/repository/apt
cd /srv/repository/apt
echo "$1" | tr ',' '\n' | while read -r name version; do
    tree=$(mktemp -d)
    mkdir -p "$tree/DEBIAN" "$tree/usr/share/$name" "$tree/etc/$name"
    chmod 755 "$tree"
    echo "$version" > "$tree/usr/share/$name/version"
    echo "version=$version" > "$tree/etc/$name/$name.conf"
    echo "/etc/$name/$name.conf" > "$tree/DEBIAN/conffiles"
    {
        echo "Package: $name"
        echo "Version: $version"
        echo "Architecture: all"
        echo "Maintainer: Nobody <nobody@example.invalid>"
        [ "$name" != needs ] || echo "Depends: demo"
        [ "$name" != fights ] || echo "Conflicts: demo"
        case $name in
            exim) echo "Provides: mta" ;;
            postfix) printf 'Provides: mta\nConflicts: exim\n' ;;
            mailer) echo "Depends: mta" ;;
        esac
        echo "Description: for tests"
    } > "$tree/DEBIAN/control"
    if [ "$name" = picky ]; then
        printf '#!/bin/sh\ntest -e /etc/picky/allowed\n' > "$tree/DEBIAN/postinst"
        chmod 755 "$tree/DEBIAN/postinst"
    fi
    if [ "$name" = chatty ]; then
        printf '#!/bin/bash\nset -e\nfor number in {1..100}; do echo "line $number"; sleep 0.005; done\ntouch /usr/share/chatty/done\n' \
            > "$tree/DEBIAN/postinst"
        chmod 755 "$tree/DEBIAN/postinst"
    fi
    dpkg-deb --root-owner-group -Zgzip -b "$tree" "${name}_${version}.deb" > /dev/null
    rm -r "$tree"
done
apt-ftparchive packages . > Packages
apt-ftparchive release . > Release
if [ "$2" = configure ]; then
    echo "deb [trusted=yes] file:/srv/repository/apt ./" > /etc/apt/sources.list
    apt-get update -qq
    # A run takes the age of the index from this file, which would have the age of the root.
    touch /var/lib/apt/lists/lock
fi
