#!/usr/bin/env bash
# Packs everything that a site without internet access needs into target/civilhub-<version>-offline.tar.
# It takes the packages and image archives that are in target/package, so run package.sh first. HELM names the Helm binary.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=scripts/common/lib.sh
. scripts/common/lib.sh
helm=${HELM:-$(command -v helm || echo "$(fetched kubernetes-helm)/bin/helm")}

version=$(cargo pkgid --package civilhub | sed 's/.*[#@]//')
name=civilhub-$version-offline
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
bundle=$work/$name
mkdir -p "$bundle"/{packages,images}
cp target/package/civilhub_"$version"_*.deb target/package/civilhub-"$version"-*.rpm "$bundle/packages"
find target/package -name "civilhub-$version-*.image.tar" -exec cp {} "$bundle/images" \;
rmdir --ignore-fail-on-non-empty "$bundle/images"
"$helm" package charts/civilhub --destination "$bundle" >&2
scripts/docs/manual.sh "$bundle/manual"
scripts/release/sbom.py "$bundle/sbom" portable
cp LICENSE CHANGELOG.md "$bundle"
(cd "$bundle" && find . -type f -print0 | sort -z | xargs -0 sha256sum) >"$work/SHA256SUMS"
mv "$work/SHA256SUMS" "$bundle"
tar --create --sort=name --owner=0 --group=0 --directory "$work" --file "target/$name.tar" "$name"
(cd target && sha256sum "$name.tar" | tee "$name.tar.sha256")
