#!/bin/sh
# Installs what needs.txt lists and this machine lacks. It removes no package and starts no system service.
#   packages.sh [PURPOSE...]        the default, `cluster`, is for the installed `tern up`
#   packages.sh --list PURPOSE...   only prints the lines of needs.txt that apply
set -eu
PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin
fail() { echo "$*" >&2; exit 1; }

lines_of() { # PURPOSE...
  awk -v asked="$*" '
    function show(name,   count, each, i) {
      if (!(name in lines)) { print "needs.txt has no purpose " name >"/dev/stderr"; exit 1 }
      if (shown[name]++) return
      count = split(included[name], each)
      for (i = 1; i <= count; i++) show(each[i])
      printf "%s", lines[name]
    }
    /^#/ || !NF { next }
    /^\[/ { gsub(/\[|\]|:/, " "); purpose = $1; $1 = ""; included[purpose] = $0; lines[purpose] = ""; next }
    { lines[purpose] = lines[purpose] $0 "\n" }
    END { total = split(asked, names); for (n = 1; n <= total; n++) show(names[n]) }
  ' "$(dirname "$0")/needs.txt"
}

# is_in FOLDERS FILE: colons separate the folders, which may be patterns.
is_in() (
  IFS=:; set +f
  for folder in $1; do [ ! -e "$folder/$2" ] || exit 0; done
  exit 1
)

is_there() { # SIGN
  case $1 in
    *'|'*) is_there "${1%%|*}" || is_there "${1#*|}" ;;
    header:*) is_in "/usr/include:/usr/local/include:${CPATH:-}:${C_INCLUDE_PATH:-}" "${1#*:}" ;;
    library:*)
      is_in "/usr/lib/$(uname -m)-*:/lib/$(uname -m)-*:/usr/lib64:/usr/lib:/usr/local/lib:/usr/local/lib64" "${1#*:}" \
        || is_in "${LIBRARY_PATH:-}:${LD_LIBRARY_PATH:-}" "${1#*:}" ;;
    python:*) /usr/bin/python3 -c "import ${1#*:}" 2>/dev/null </dev/null ;;
    file:*) is_in "$(dirname "${1#*:}")" "${1##*/}" ;;
    *) command -v "$1" >/dev/null 2>&1 ;;
  esac
}

if [ "${1:-}" = --list ]; then shift; lines_of "$@"; exit; fi
lines=$(lines_of "${@:-cluster}")
set -f
# A line for each sign that is absent: the package, and the sign in a user's words.
missing=$(echo "$lines" | while read -r package signs; do
  for sign in $signs; do is_there "$sign" || echo "$package $(echo "${sign%%|*}" | sed 's/^[a-z]*://')"; done
done | sort -u)
[ -n "$missing" ] || exit 0
want=$(echo "$missing" | cut -d' ' -f1 | uniq | xargs)
give_up() { fail "$1 These are missing:
$(echo "$missing" | sed -E "s/([^ ]*) (.*)/  \2 (in Debian, the package \1)/")"; }

command -v apt-get >/dev/null 2>&1 || give_up "This machine has no apt-get, so please install what Tern needs yourself."
sudo=
if [ "$(id -u)" != 0 ]; then
  { command -v sudo >/dev/null 2>&1 && sudo true; } \
    || give_up "Only root can install packages, and sudo is missing or refuses. Run as root: apt-get install $want."
  sudo=sudo
fi
echo "Installing with apt-get: $want"
policy=
log=$(mktemp)
trap 'rm -f "$log"; [ -z "$policy" ] || $sudo rm -f "$policy"' EXIT
trap 'exit 1' INT TERM HUP
# Debian's packages ask policy-rc.d before they start a service, and 101 says no. Tern runs its own containerd.
if [ ! -e /usr/sbin/policy-rc.d ]; then
  policy=/usr/sbin/policy-rc.d
  printf '#!/bin/sh\nexit 101\n' | $sudo tee $policy >/dev/null
  $sudo chmod 755 $policy
fi
# One source that fails, such as the installer's CD, leaves the lists of the others usable.
${sudo:+sh "$(dirname "$0")/sudo.sh"} apt-get update </dev/null >"$log" 2>&1 \
  || echo "apt-get update failed for some source; trying the lists that are there"
# shellcheck disable=SC2086 # a list of words
${sudo:+sh "$(dirname "$0")/sudo.sh"} env PATH="$PATH:/usr/sbin:/sbin" DEBIAN_FRONTEND=noninteractive \
  apt-get install -y --no-install-recommends --no-remove \
  -o DPkg::Lock::Timeout=300 $want </dev/null >>"$log" 2>&1 || { tail -n 20 "$log" >&2; give_up "apt-get failed."; }
