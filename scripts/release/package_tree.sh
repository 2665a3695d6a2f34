#!/usr/bin/env bash
# Lays out the files that the Debian and RPM packages share.
# Usage: package_tree.sh PROGRAM MANUAL FOLDER
set -euo pipefail
program=$(realpath "$1") manual=$(realpath "$2") tree=$(realpath "$3")
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
share=$tree/usr/share
docs=$share/doc/civilhub
umask 022
mkdir -p "$docs" "$share/man/man1" "$share/civilhub"

install -D -m 755 "$program" "$tree/usr/bin/civilhub"
strip --strip-unneeded --remove-section=.comment --remove-section=.note "$tree/usr/bin/civilhub"

"$program" man "$share/man/man1" >/dev/null
find "$share/man" -type f -exec gzip -9n {} +
completions() { # shell, path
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

# The examples are a link, so that upgrades replace them.
install -d -m 750 "$tree/etc/civilhub"
install -D -m 640 -t "$tree/etc/civilhub" packaging/civilhub.toml packaging/secrets.env
install -d "$tree/etc/civilhub/partners"
ln -s /usr/share/civilhub/partners "$tree/etc/civilhub/partners/examples"
(cd "$work" && env -u CIVILHUB_CONFIG "$program" init "$work/init" >/dev/null)
mv "$work/init/civilhub.toml" "$share/civilhub/"
mv "$work/init/config/partners/examples" "$share/civilhub/partners"

scripts/release/sbom.py "$docs" portable
install -m 644 packaging/copyright "$docs/"
gzip -9nc CHANGELOG.md >"$docs/CHANGELOG.md.gz"
cp -r --no-preserve=mode "$manual" "$share/civilhub/manual"
