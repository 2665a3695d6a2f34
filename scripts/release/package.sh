#!/usr/bin/env bash
# Makes target/package/civilhub_<version>_<arch>.deb for this machine's kind of processor, with Debian's own tools, and installs it
# on a bare Debian to see that it does what docs/install.md says. The program is CIVILHUB_BIN, otherwise a release build.
# Usage: package.sh [--untested]
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
scripts/common/install.sh dpkg-dev binutils lintian >&2

program=${CIVILHUB_BIN:-}
if [ -z "$program" ]; then
  scripts/common/install.sh make libssl-dev zlib1g-dev >&2
  cargo build --release --locked --bin civilhub --features kafka
  program=${CARGO_TARGET_DIR:-target}/release/civilhub
fi
# It is also run in another folder.
program=$(realpath "$program")
version=$("$program" --version | cut -d' ' -f2)
# Times of files are that of the commit, so that the same sources give the same package.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
tree=$work/tree
share=$tree/usr/share
docs=$share/doc/civilhub
umask 022
mkdir -p "$tree/DEBIAN" "$docs" "$share/man/man1" "$share/civilhub"

install -D -m 755 "$program" "$tree/usr/bin/civilhub"
strip --strip-unneeded --remove-section=.comment --remove-section=.note "$tree/usr/bin/civilhub"

"$program" man "$share/man/man1" >/dev/null
find "$share/man" -type f -exec gzip -9n {} +
completions() { # shell, place
  install -d "$(dirname "$share/$2")"
  "$program" completions "$1" >"$share/$2"
}
completions bash bash-completion/completions/civilhub
completions zsh zsh/vendor-completions/_civilhub
completions fish fish/vendor_completions.d/civilhub.fish

units=$tree/usr/lib/systemd/system
install -D -m 644 -t "$units" packaging/civilhub.service
sed -e 1d -e 's/^Description=.*/&, role %i/' -e 's/^ExecStart=.*/& %i/' \
  -e 's|^EnvironmentFile=.*|&\nEnvironmentFile=-/etc/civilhub/%i.env|' packaging/civilhub.service >"$units/civilhub@.service"

# The folder `examples` is no configuration: it follows the program.
install -d -m 750 "$tree/etc/civilhub"
install -D -m 640 -t "$tree/etc/civilhub" packaging/civilhub.toml packaging/secrets.env
install -d "$tree/etc/civilhub/partners"
ln -s /usr/share/civilhub/partners "$tree/etc/civilhub/partners/examples"
(cd "$work" && env -u CIVILHUB_CONFIG "$program" init "$work/init" >/dev/null)
mv "$work/init/civilhub.toml" "$share/civilhub/"
mv "$work/init/config/partners/examples" "$share/civilhub/partners"

scripts/release/sbom.py "$docs" kafka
install -m 644 packaging/copyright "$docs/"
gzip -9nc CHANGELOG.md >"$docs/CHANGELOG.md.gz"
printf 'civilhub (%s) stable; urgency=medium\n\n  * What changed is in CHANGELOG.md.gz.\n\n -- %s  %s\n' "$version" \
  "$(sed -n 's/^Maintainer: //p' packaging/control)" "$(date -uRd "@$SOURCE_DATE_EPOCH")" >"$work/changelog"
gzip -9nc "$work/changelog" >"$docs/changelog.gz"
install -D -m 644 packaging/lintian-overrides "$share/lintian/overrides/civilhub"

install -m 755 -t "$tree/DEBIAN" packaging/postinst packaging/prerm packaging/postrm
(cd "$tree" && find etc -type f -printf '/%p\n' | sort >DEBIAN/conffiles)
(cd "$tree" && find usr -type f -print0 | sort -z | xargs -0 md5sum >DEBIAN/md5sums)
# Both tools look for debian/control in the working folder.
mkdir "$work/debian"
cp packaging/control "$work/debian/"
(cd "$work" && dpkg-shlibdeps -Tsubstvars -e"$tree/usr/bin/civilhub" && dpkg-gencontrol -pcivilhub -lchangelog -Tsubstvars -P"$tree")

mkdir -p target/package
package=target/package/civilhub_${version}_$(dpkg --print-architecture).deb
# A fifth larger than at the highest level, and made in a fraction of the time.
dpkg-deb --root-owner-group -Zxz -z1 --build "$tree" "$package" >&2
lintian --allow-root --fail-on error --info "$package"
[ "${1:-}" = --untested ] || scripts/release/package_test.sh "$package"
ls -l "$package"
