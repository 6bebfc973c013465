# shellcheck shell=sh
# Functions that fetch and unpack Debian's packages of any suite and architecture, with package lists of their own.
# They install nothing. MIRROR names another Debian mirror.
fail() { echo "arm64: $*" >&2; exit 1; }

apart() { # APT-PROGRAM ARGUMENT...: packages that it downloads to install are put in $fetched/wanted
  apt_program=$1; shift
  "$apt_program" -qq -o Dir::Etc::sourcelist="$fetched/sources.list" -o Dir::Etc::sourceparts="$fetched/none" \
    -o Dir::Etc::preferencesparts="$fetched/none" -o Dir::State::lists="$fetched/lists" \
    -o Dir::State::status="$fetched/status" -o Dir::Cache="$fetched" -o Dir::Cache::archives="$fetched/wanted" \
    -o APT::Architecture="$native" -o APT::Architectures::=arm64 -o APT::Sandbox::User="$(id -un)" \
    -o Debug::NoLocking=true -o Acquire::Retries=3 "$@"
}

fetch_lists() { # FOLDER ARCHITECTURE SUITE...
  fetched=$1 native=$2; shift 2
  keyring=/usr/share/keyrings/debian-archive-keyring.gpg
  [ "$(dpkg --print-architecture 2>/dev/null)" = amd64 ] || fail "this needs Debian or Ubuntu on amd64"
  [ -f $keyring ] || fail "Debian's keys are missing: apt-get install debian-archive-keyring"
  rm -rf "$fetched"
  mkdir -p "$fetched/lists/partial" "$fetched/wanted/partial" "$fetched/none"
  : >"$fetched/status"
  for suite in "$@"; do
    echo "deb [arch=$native,arm64 signed-by=$keyring] ${MIRROR:-http://deb.debian.org/debian} $suite main"
  done >"$fetched/sources.list"
  apart apt-get update --error-on=any
}

unpack() { # PACKAGES FOLDER [TAR-OPTION...]
  from=$1 into=$2; shift 2
  for package in "$from"/*.deb; do
    dpkg-deb --fsys-tarfile "$package" | tar -x --keep-directory-symlink --no-same-owner -C "$into" "$@" \
      --exclude=./usr/share/locale --exclude=./usr/share/man
  done
}
