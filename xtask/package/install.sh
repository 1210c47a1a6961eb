#!/bin/sh
# Installs `runtime` for Linux as /usr/local/bin/runtime, after checking its checksum.
#
# RUNTIME_DOWNLOAD_URL  address of the files, for example of your own mirror
# RUNTIME_INSTALL_DIR   directory for the program. Without root, the default is ~/.local/bin
set -eu

# A signature would also accept each older release.
CHECKSUMS='@CHECKSUMS@'
OTHER_DIRECTORY='set RUNTIME_INSTALL_DIR to another directory'

fail() {
    echo "error: $1" >&2
    echo "hint: $2" >&2
    exit 1
}

download() {
    if command -v curl > /dev/null; then
        curl --fail --silent --show-error --location --output "$1" "$url/$1"
    else
        wget -q -O "$1" "$url/$1"
    fi || fail "cannot download $url/$1" "check the address, your network and the free space in $directory. The script needs curl or wget"
}

# A download of this script that ends early runs nothing.
main() {
    url=${RUNTIME_DOWNLOAD_URL:-@URL@}
    [ -n "$url" ] ||
        fail "this script has no address for downloads" "run \`export RUNTIME_DOWNLOAD_URL=ADDRESS\`. With sudo, add \`--preserve-env=RUNTIME_DOWNLOAD_URL\`"
    case "$(uname -s) $(uname -m)" in
        "Linux x86_64") program=runtime-amd64 ;;
        "Linux aarch64") program=runtime-arm64 ;;
        *) fail "there is no program for $(uname -s) on $(uname -m)" "build it from its source" ;;
    esac
    if [ "$(id -u)" = 0 ]; then directory=/usr/local/bin; else directory=$HOME/.local/bin; fi
    directory=${RUNTIME_INSTALL_DIR:-$directory}

    # In the same file system, one rename replaces the old program.
    work=$(mkdir -p "$directory" && cd "$directory" && mktemp -d "$PWD/.runtime.XXXXXX") ||
        fail "cannot write to $directory" "$OTHER_DIRECTORY"
    directory=${work%/*}
    trap 'rm -rf "$work"' EXIT
    trap 'exit 1' HUP INT TERM
    [ ! -d "$directory/runtime" ] || fail "$directory/runtime is a directory" "$OTHER_DIRECTORY"
    cd "$work"
    download "$program"
    checksum=$(sha256sum "$program")
    echo "$CHECKSUMS" | grep -qxF "$checksum" ||
        fail "the checksum of $url/$program is wrong" "nothing was installed. The download is damaged, or the server has another version than this script"
    chmod 755 "$program"
    version=$("./$program" --version) || fail "the program cannot run in $directory" "nothing was installed. For a \`noexec\` mount, $OTHER_DIRECTORY"
    mv "$program" "$directory/runtime"
    echo "installed $version as $directory/runtime"
    case ":$PATH:" in *":$directory:"*) ;; *) echo "hint: add $directory to your PATH" ;; esac
}

main
