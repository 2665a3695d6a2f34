#!/usr/bin/env bash
# Builds the Debian and RPM packages for this machine's architecture in target/package, and tests their installation.
# The binary is CIVILHUB_BIN, or else a release build against glibc 2.28.
# Usage: package.sh [--untested]
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
scripts/common/install.sh dpkg-dev binutils lintian rpm >&2

program=${CIVILHUB_BIN:-}
if [ -z "$program" ]; then
  target=${CARGO_TARGET_DIR:-target}/portable
  scripts/release/portable.sh cargo build --release --locked --bin civilhub --features portable --target-dir "$target"
  program=$target/release/civilhub
  scripts/release/portable.sh --run "$program" --version
fi
version=$("$program" --version | cut -d' ' -f2)
# Files get the time of the commit, so that the same sources give the same package.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
tree=$work/tree
umask 022
mkdir -p "$tree" target/package
scripts/docs/manual.sh target/manual
scripts/release/package_tree.sh "$program" target/manual "$tree"

rpm=target/package/civilhub-$version-1.$(uname -m).rpm
rpmbuild --quiet -bb --define "_topdir $work/rpm" --define "_version $version" --define "_tree $tree" packaging/civilhub.spec
mv "$work"/rpm/RPMS/*/*.rpm "$rpm"

mkdir "$tree/DEBIAN"
printf 'civilhub (%s) stable; urgency=medium\n\n  * What changed is in CHANGELOG.md.gz.\n\n -- %s  %s\n' "$version" \
  "$(sed -n 's/^Maintainer: //p' packaging/control)" "$(date -uRd "@$SOURCE_DATE_EPOCH")" >"$work/changelog"
gzip -9nc "$work/changelog" >"$tree/usr/share/doc/civilhub/changelog.gz"
install -D -m 644 packaging/lintian-overrides "$tree/usr/share/lintian/overrides/civilhub"

install -m 755 -t "$tree/DEBIAN" packaging/postinst packaging/prerm packaging/postrm
(cd "$tree" && find etc -type f -printf '/%p\n' | sort >DEBIAN/conffiles)
(cd "$tree" && find usr -type f -print0 | sort -z | xargs -0 md5sum >DEBIAN/md5sums)
# Both tools look for debian/control in the working folder.
mkdir "$work/debian"
cp packaging/control "$work/debian/"
(cd "$work" && dpkg-shlibdeps -Tsubstvars -e"$tree/usr/bin/civilhub" && dpkg-gencontrol -pcivilhub -lchangelog -Tsubstvars -P"$tree")

deb=target/package/civilhub_${version}_$(dpkg --print-architecture).deb
# A fifth larger than at the highest level, and made in a fraction of the time.
dpkg-deb --root-owner-group -Zxz -z1 --build "$tree" "$deb" >&2
lintian --allow-root --fail-on error --info "$deb"

if [ "${1:-}" != --untested ]; then
  scripts/release/package_test.sh "$deb"
  scripts/release/package_test.sh "$rpm"
fi
ls -l "$deb" "$rpm"
