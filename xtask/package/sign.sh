#!/bin/sh
# Turns a directory with programs and packages into the files of a download server.
# Usage: sign.sh DIRECTORY VERSION. docs/install.md describes the variables and the result.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
version=$2
url=${RUNTIME_DOWNLOAD_URL:-}
cd "$1"
work=$(mktemp -d)
export GNUPGHOME="$work"
trap 'gpgconf --kill all; rm -rf "$work"' EXIT

if [ -n "${RUNTIME_PGP_KEY:-}${RUNTIME_PEM_KEY:-}" ]; then
    printenv RUNTIME_PGP_KEY | gpg --batch --quiet --import
    printenv RUNTIME_PEM_KEY > "$work/key.pem"
else
    echo "warning: signing with throwaway keys; set RUNTIME_PGP_KEY and RUNTIME_PEM_KEY for a release" >&2
    gpg --batch --quiet --passphrase '' --quick-generate-key 'runtime throwaway key' rsa3072 sign never
    openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$work/key.pem"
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
    umoci insert --rootless --image "$image" "$program" /usr/bin/runtime
    umoci insert --rootless --image "$image" licenses.yaml /usr/share/doc/runtime/licenses.yaml
    umoci config --image "$image" --os linux --architecture "${program#runtime-}" --config.entrypoint /usr/bin/runtime
    umoci gc --layout "$work/$program"
    tar -C "$work/$program" -cf "$program.oci.tar" .
done

KEY=$(openssl pkey -in "$work/key.pem" -pubout) URL=$url perl -pe 's/\@(KEY|URL)\@/$ENV{$1}/' "$here/install.sh" > install.sh
sha256sum install.sh licenses.yaml sbom.json runtime* > SHA256SUMS
openssl dgst -sha256 -sign "$work/key.pem" -out SHA256SUMS.sig SHA256SUMS
