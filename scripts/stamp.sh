#!/bin/sh
# Prints "COMMIT SECONDS STATE" for this tree: its commit, the commit's time, and clean, dirty or archive. Prints nothing
# if the commit is unknown. The Makefile exports the line as TERN_BUILD, and Package.swift compiles it into the program.
set -eu
cd "$(dirname "$0")/.."
# `git archive` replaces this placeholder: see .gitattributes.
archived='$Format:%H %ct$'
case $archived in [0-9a-f]*) echo "$archived archive"; exit 0 ;; esac
# A copy without .git may lie inside another repository, whose commit is not this tree's.
[ -e .git ] && commit=$(git log -1 --no-show-signature --format='%H %ct' 2>/dev/null) || exit 0
if [ -z "$(git --no-optional-locks status --porcelain)" ]; then echo "$commit clean"; else echo "$commit dirty"; fi
