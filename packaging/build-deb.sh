#!/usr/bin/env bash
# Builds the files of a release. Two builds of a commit with the same tools give the same bytes.
set -euo pipefail
export LC_ALL=C TZ=UTC
umask 022
fail() { printf 'build-deb: %s\n' "$@" >&2; exit 1; }
have() { command -v "$1" >/dev/null; }
usage() {
    cat <<END
usage: packaging/build-deb.sh [--out DIR] [--binary FILE] [amd64] [arm64] [armhf]

Builds a Debian package, a tarball, the static binary and its SBOM for each
architecture. Without any it builds all.

  --out DIR      the folder for the files; default: dist
  --binary FILE  package this binary instead of building one

DEBFULLNAME and DEBEMAIL name the maintainer, as for Debian's own tools.
END
}

declare -A targets=(
    [amd64]=x86_64-unknown-linux-musl [arm64]=aarch64-unknown-linux-musl [armhf]=armv7-unknown-linux-musleabihf
)
declare -A toolchains=([amd64]=x86_64-linux-gnu [arm64]=aarch64-linux-gnu [armhf]=arm-linux-gnueabihf)
declare -A emulators=([amd64]=qemu-x86_64 [arm64]=qemu-aarch64 [armhf]=qemu-arm)

out=dist given='' arches=()
while [ $# -gt 0 ]; do
    case $1:${2:+value} in
        --out:value) out=$(realpath -m "$2"); shift ;;
        --binary:value) given=$(realpath -e "$2"); shift ;;
        amd64:* | arm64:* | armhf:*) arches+=("$1") ;;
        --help:*) usage; exit 0 ;;
        *) usage >&2; exit 64 ;;
    esac
    shift
done
cd "$(dirname "$0")/.."
have dpkg-deb || fail "dpkg-deb is missing: build on Debian or Ubuntu"
own=$(dpkg --print-architecture)
emulators[$own]=''
if [[ $given ]]; then
    [ ${#arches[@]} -le 1 ] || fail "a given binary has one architecture"
    arches=("${arches[0]:-$own}")
elif [ ${#arches[@]} = 0 ]; then
    arches=(amd64 arm64 armhf)
fi

missing_packages() {
    have jq || echo jq
    have pigz || echo pigz
    for arch in "${arches[@]}"; do
        if [ "$arch" = "$own" ]; then
            [[ $given ]] || have musl-gcc || echo musl-tools
            continue
        fi
        have "${toolchains[$arch]}-gcc" || echo "gcc-${toolchains[$arch]/_/-}"
        [ -e "/usr/${toolchains[$arch]}/include/stdio.h" ] || echo "libc6-dev-$arch-cross"
        # The binary itself prints the man page and the completions.
        have "${emulators[$arch]}" || echo qemu-user
    done
}
missing=$(missing_packages | sort -u | xargs)
[[ ! $missing ]] || fail "tools for ${arches[*]} are missing: apt-get install $missing"

# All dates in the packages are the commit's.
: "${SOURCE_DATE_EPOCH:=$(git log -1 --format=%ct)}"
export SOURCE_DATE_EPOCH
commit=$(git rev-parse HEAD)
# Untracked files count too: those in docs would ship.
[ -z "$(git status --porcelain)" ] || commit=$commit-dirty
version=$(scripts/version)
# A tilde sorts before the release that it leads to, a hyphen behind.
deb_version=${version/-/\~}
maintainer="${DEBFULLNAME:-The renew maintainers} <${DEBEMAIL:-renew@packages.invalid}>"

set_times() { find "$1" -exec touch --no-dereference --date="@$SOURCE_DATE_EPOCH" {} +; }

# The binary gets its list of crates in the section where cargo-audit, syft and trivy look for it.
make_binary() {
    [[ $given ]] || scripts/release "$target"
    packaging/sbom "$target" "$commit" >"$binary.cdx.json"
    jq -cj -f packaging/auditable.jq "$binary.cdx.json" | pigz --zlib >"$work/crates"
    "${toolchains[$arch]}-objcopy" --strip-all --remove-section .comment --remove-section .dep-v0 \
        --add-section ".dep-v0=$work/crates" "${given:-target/$target/release/renew}" "$binary"
    chmod 755 "$binary"
}

# Unpacked over /usr/local, the tarball does the same as `make install`.
make_tarball() {
    local name=renew-$version-${target%%-*}
    packaging/place "$binary" /usr/local "$work/local" "${emulators[$arch]}"
    mv "$work/local/usr/local" "$work/$name"
    install -m 0644 "$work/third-party" "$work/$name/share/doc/renew"
    set_times "$work/$name"
    tar -C "$work" --sort=name --owner=0 --group=0 --numeric-owner --format=gnu -c "$name" |
        gzip -n >"$work/files/$name.tar.gz"
}

copyright() {
    cat <<END
Format: https://www.debian.org/doc/packaging-manuals/copyright-format/1.0/
Upstream-Name: renew
Source: the git repository of renew, commit $commit
Comment: The program is linked with crates under permissive licences.
 Their texts are in /usr/share/doc/renew/third-party.gz.

Files: *
Copyright: $(date -d "@$SOURCE_DATE_EPOCH" +%Y) the authors of renew
License: AGPL-3.0-only
END
    sed -e 's/^$/./' -e 's/^/ /' LICENSE
}

make_deb() {
    local root=$work/deb docs=$work/deb/usr/share/doc/renew size control
    packaging/place "$binary" /usr "$root" "${emulators[$arch]}"
    install -d "$root/etc/renew" "$root/DEBIAN"
    gzip -9n <"$work/third-party" >"$docs/third-party.gz"
    # Debian has its own forms of these two.
    rm "$docs/CHANGELOG.md" "$docs/LICENSE"
    find "$docs" -name '*.md' -exec sed -i -E -e 's,\]\(((\.\./)*)CHANGELOG\.md\),](\1changelog.gz),g' \
        -e 's,\]\(((\.\./)*)LICENSE\),](\1copyright),g' {} +
    awk -v maintainer="$maintainer" -v built="$(date -R -d "@$SOURCE_DATE_EPOCH")" \
        -f packaging/debian/changelog.awk CHANGELOG.md | gzip -9n >"$docs/changelog.gz"
    copyright >"$docs/copyright"
    install -D -m 0644 packaging/debian/lintian-overrides "$root/usr/share/lintian/overrides/renew"
    install -m 0755 packaging/debian/{postinst,prerm,postrm} "$root/DEBIAN"
    size=$(find "$root/usr" -type f -printf '%s\n' | awk '{ kib += int(($1 + 1023) / 1024) } END { print kib }')
    control=$(sed -e "s/@VERSION@/$deb_version/" -e "s/@ARCH@/$arch/" -e "s/@SIZE@/$size/" packaging/debian/control)
    echo "${control/@MAINTAINER@/"$maintainer"}" >"$root/DEBIAN/control"
    (cd "$root" && find usr -type f -print0 | sort -z | xargs -0 md5sum >DEBIAN/md5sums)
    set_times "$root"
    # Debian 11 cannot unpack zstd. The number of threads shows in the bytes.
    DPKG_DEB_THREADS_MAX=1 dpkg-deb --root-owner-group -Zxz --build "$root" "$work/files" >/dev/null
}

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
for arch in "${arches[@]}"; do
    target=${targets[$arch]} work=$scratch/$arch
    binary=$work/files/renew-$version-$target
    mkdir -p "$work/files" "$out"
    make_binary
    packaging/notices "$target" >"$work/third-party"
    make_tarball
    make_deb
    (cd "$work/files" && sha256sum renew*)
    mv "$work/files"/* "$out"
done
