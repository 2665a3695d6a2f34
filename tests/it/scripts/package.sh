#!/usr/bin/env bash
# Runs scripts/release/package.sh in a checkout of its own, with stand-ins for cargo, the program and the packaging tools: nothing is built,
# installed or packed. Prints the files that the package would have.
# Usage: package.sh EMPTY_FOLDER
set -euo pipefail
sources=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
cd "$1"
mkdir -p scripts/{common,docs,release}
cp "$sources"/scripts/release/package{,_tree}.sh scripts/release/
ln -s "$sources/packaging" "$sources/CHANGELOG.md" .
printf '#!/bin/sh\n' | tee scripts/common/install.sh >scripts/release/sbom.py
printf '#!/bin/sh\nmkdir -p target/manual\n' >scripts/docs/manual.sh
cat >scripts/release/portable.sh <<'END'
#!/usr/bin/env bash
[ "$1" != --run ] || shift
"$@"
END
cat >program <<'END'
#!/bin/sh
case "$1" in
  --version) echo civilhub 0.0.0 ;;
  init) mkdir -p "$2/config/partners/examples" && touch "$2/civilhub.toml" ;;
esac
END
chmod +x program scripts/*/*

cargo() { install -D program "${*: -1}/release/civilhub"; }
# Its first definition names the build folder.
rpmbuild() { install -D /dev/null "${4#_topdir }/RPMS/all/civilhub.rpm"; }
strip() { :; }
dpkg() { echo all; }
dpkg-shlibdeps() { :; }
dpkg-gencontrol() { :; }
# Its last arguments are the tree and the package. The script ends here.
dpkg-deb() {
  find "${@: -2:1}" -type f -printf '%P\n' >&3
  exit
}
export -f cargo rpmbuild strip dpkg dpkg-shlibdeps dpkg-gencontrol dpkg-deb
scripts/release/package.sh --untested 3>&1
