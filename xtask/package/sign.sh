#!/bin/sh
# Turns a directory with programs and packages into the files of a download server.
# Usage: sign.sh DIRECTORY VERSION. docs/start/install.md describes the variables and the result.
# SOURCE_DATE_EPOCH is the time of the image and the SBOM.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
version=$2
url=${RUNTIME_DOWNLOAD_URL:-}
created=$(date -u -d "@$SOURCE_DATE_EPOCH" +%FT%TZ)
cd "$1"
work=$(mktemp -d)
export GNUPGHOME="$work"
trap 'gpgconf --kill all; rm -rf "$work"' EXIT

if [ -n "${RUNTIME_PGP_KEY:-}" ]; then
    printenv RUNTIME_PGP_KEY | gpg --batch --quiet --import
else
    echo "warning: signing with a throwaway key; set RUNTIME_PGP_KEY for a release" >&2
    gpg --batch --quiet --passphrase '' --quick-generate-key 'runtime throwaway key' rsa3072 sign never
fi
gpg --armor --export > runtime.asc

mkdir apt
ln ./*.deb apt
(cd apt && apt-ftparchive packages . > Packages && apt-ftparchive release . > "$work/Release")
gpg --batch --digest-algo SHA256 --clearsign --output apt/InRelease "$work/Release"

fingerprint=$(gpg --with-colons --list-secret-keys | awk -F: '$1 == "fpr" { print $10; exit }')
rpmsign --quiet --addsign --define "_gpg_name $fingerprint" --define "__gpg $(command -v gpg)" ./*.rpm
mkdir dnf
ln ./*.rpm dnf
createrepo_c --quiet dnf
gpg --batch --digest-algo SHA256 --armor --detach-sign dnf/repodata/repomd.xml

for program in runtime-amd64 runtime-arm64; do
    [ -f "$program" ] || continue
    image="$work/$program:$version"
    umoci init --layout "$work/$program"
    umoci new --image "$image"
    root="$work/$program.root"
    install -D -m 755 "$program" "$root/usr/bin/runtime"
    install -D -m 644 licenses.yaml "$root/usr/share/doc/runtime/licenses.yaml"
    find "$root" -exec touch -d "$created" {} +
    umoci insert --rootless --image "$image" --history.created "$created" "$root/usr" /usr
    umoci config --image "$image" --no-history --created "$created" \
        --os linux --architecture "${program#runtime-}" --config.entrypoint /usr/bin/runtime
    umoci gc --layout "$work/$program"
    tar -C "$work/$program" --sort=name --mtime="$created" --owner=root:0 --group=root:0 -cf "$program.oci.tar" .
done

# `cargo sbom` lists in random order, and records the user and the directory of the build.
jq --arg created "$created" --arg version "$version" '
    del(.serialNumber)
    | .metadata += { timestamp: $created, authors: [{ name: "The runtime authors" }] }
    | .metadata.component += { name: "runtime", version: $version }
    | walk(if type == "array" then sort else . end)' sbom.json > "$work/sbom.json"
mv "$work/sbom.json" .

CHECKSUMS=$(sha256sum runtime-a??64) URL=$url perl -pe 's/\@(CHECKSUMS|URL)\@/$ENV{$1}/' "$here/install.sh" > install.sh
sha256sum install.sh licenses.yaml sbom.json runtime* > SHA256SUMS
gpg --batch --digest-algo SHA256 --detach-sign SHA256SUMS
