#!/bin/sh
# Adds an apt repository of renew to this host, and installs the package. Starts no daemon of renew.
#
#   sudo sh install.sh [URL [SHA256]]
#
# SHA256 is the checksum of the repository's key, URL/renew.asc; plain http needs it. The copy of this
# script in a repository knows both.
set -eu

url='' key_sum=''
keyring=/etc/apt/keyrings/renew.asc
sources=/etc/apt/sources.list.d/renew.sources

fail() { printf 'install.sh: %s\n' "$@" >&2; exit 1; }
usage() { echo "usage: sudo sh install.sh URL [SHA256 of URL/renew.asc]"; }

source_entry() { # source_entry KEYRING
    printf 'Types: deb\nURIs: %s\nSuites: stable\nComponents: main\nArchitectures: %s\nSigned-By: %s\n' \
        "$url" "$(dpkg --print-architecture)" "$1"
}

# Tries key and repository with lists of their own: a bad entry would break every later `apt update`.
try_repository() {
    /usr/lib/apt/apt-helper -qq download-file "$url/renew.asc" "$work/key/renew.asc" ${key_sum:+"SHA256:$key_sum"} ||
        fail "$url/renew.asc cannot be fetched or has another checksum; nothing was changed"
    source_entry "$work/key/renew.asc" >"$work/renew.sources"
    set -- -o Dir::Etc::SourceList=/dev/null -o Dir::Etc::SourceParts="$work" -o Dir::State::Lists="$work/lists" \
        -o Dir::Cache="$work/cache" -o Dir::State::Status=/dev/null
    apt-get -qq "$@" --error-on=any update || fail "apt does not accept $url; nothing was changed"
    apt-cache "$@" show renew >/dev/null 2>&1 ||
        fail "$url has no renew for $(dpkg --print-architecture); nothing was changed"
}

main() {
    [ $# = 0 ] || url=${1%/} key_sum=${2:-}
    case $url in
        https://*) ;;
        http://*) [ -n "$key_sum" ] || fail "over plain http, give the SHA-256 of $url/renew.asc after the address" ;;
        --help) usage; exit 0 ;;
        *) usage >&2; exit 64 ;;
    esac
    command -v apt-get >/dev/null || fail "this host has no apt: use the tarball"
    [ "$(id -u)" = 0 ] || fail "only root can install packages: run this with sudo"

    umask 022
    work=$(mktemp -d /tmp/renew-install.XXXXXX)
    trap 'rm -rf "$work"' EXIT
    # apt fetches and verifies as the user _apt.
    install -d "$work" "$work/lists" "$work/cache"
    install -d -o _apt "$work/key"
    try_repository

    install -D -m 0644 "$work/key/renew.asc" "$keyring"
    source_entry "$keyring" >"$sources"
    apt-get -qq update || echo "install.sh: apt could not update all sources; trying with what it has" >&2
    # The choice of a docker engine is the operator's.
    DEBIAN_FRONTEND=noninteractive apt-get -q -y -o DPkg::Lock::Timeout=300 --no-install-recommends install renew
    version=$(/usr/bin/renew --version)
    echo "$version is installed. Next: /usr/share/doc/renew/docs/install.md"
}

# The call comes last, so that half a download does nothing.
main "$@" </dev/null
