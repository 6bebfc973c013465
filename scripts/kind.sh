# shellcheck shell=sh disable=SC2034
# Read by the scripts that follow RELEASE=1: sets the kind of build, and the folder of its programs.
if [ "${RELEASE:-}" = 1 ]; then kind=release programs=.build/release; else kind=quick programs=.build/debug; fi
