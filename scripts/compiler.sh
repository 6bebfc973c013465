#!/bin/sh
# Prints one line that says whether the machine's Swift is a version that Tern is tested with. The README names them too.
set -eu
tested=6.3.1
version=$(swift --version 2>/dev/null | sed -n 's/.*Swift version \([0-9][0-9.]*\).*/\1/p' | head -n 1)
case " $tested " in
  *" ${version:-none} "*) echo "This is Swift $version, which Tern is tested with." ;;
  *) echo "This is Swift ${version:-of an unknown version}, which Tern is not tested with; it is tested with $tested." ;;
esac
