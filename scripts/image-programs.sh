#!/bin/sh
# The Dockerfile's first stage: puts the programs of the image into the folder $1. It takes those of `make build` if they
# run here, and otherwise compiles the quick build, or the release build with RELEASE=1.
set -eu
cd "$(dirname "$0")/.."
mkdir -p "$1"
if [ -x .build/release/tern-store-sim ] && version=$(.build/release/tern version); then
  echo "The image gets the program of make build: $version"
  programs=.build/release
else
  . scripts/kind.sh
  echo "Making the $kind build, since .build/release has no programs that run in this image"
  rm -rf .build
  export TERN_WHOLE_MODULES=1
  for product in tern tern-store-sim; do sh scripts/compile.sh .build/make.log $kind --product $product; done
fi
cp $programs/tern $programs/tern-store-sim "$1/"
# The stage's layer would keep gigabytes of objects.
rm -rf .build
