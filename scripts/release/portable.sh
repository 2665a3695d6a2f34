#!/usr/bin/env bash
# Runs a cargo command that compiles and links against glibc 2.28, the version of Kylin V10, openEuler 20.03 and RHEL 8.
# The headers and libraries come from conda-forge, so this needs micromamba.
# Usage: portable.sh cargo ARGUMENTS     or     portable.sh --run PROGRAM ARGUMENTS, which runs a program on that glibc
set -euo pipefail
here=$(dirname "${BASH_SOURCE[0]}")
# shellcheck source=scripts/common/lib.sh
. "$here/../common/lib.sh"

machine=$(uname -m)
prefix=$(fetched "sysroot_linux-${machine/x86_64/64}=2.28")
sysroot=$prefix/$machine-conda-linux-gnu/sysroot
# The machine's own libgcc needs a newer glibc.
libgcc=$(fetched libgcc)/lib
if [ "$1" = --run ]; then
  exec "$sysroot/lib64/ld-2.28.so" --library-path "$sysroot/lib64:$libgcc" "${@:2}"
fi

"$here/../common/install.sh" gcc g++ make perl >&2
# Wrappers apply to every build system, whereas some ignore CFLAGS. The folder has no `=` in its name, which make would misread.
tools=$(dirname "$prefix")/glibc-2.28
mkdir -p "$tools"
ln -sfn "$sysroot" "$tools/sysroot"
for compiler in gcc g++; do
  printf '#!/bin/sh\nexec %s --sysroot=%s -B%s/usr/lib64 -L%s/usr/lib64 -L%s/lib64 -L%s "$@"\n' "$compiler" \
    "$tools/sysroot"{,,,} "$libgcc" >"$tools/$compiler"
  chmod +x "$tools/$compiler"
done
exec env CC="$tools/gcc" CXX="$tools/g++" "CARGO_TARGET_${machine^^}_UNKNOWN_LINUX_GNU_LINKER=$tools/gcc" "$@"
