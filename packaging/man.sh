#!/bin/sh
# The manual page tern(1) on standard output, made from the help texts of the program $1.
set -eu
program=$1
# Text as it stands: roff reads a point or an apostrophe at the begin of a line, and every backslash, as a command.
verbatim() { printf '.nf\n'; sed -e 's/\\/\\e/g' -e "s/^\([.']\)/\\\\\&\1/" -e 's/-/\\-/g'; printf '.fi\n'; }
commands() { "$program" "$@" --help | sed -n '/^[A-Z ]*SUBCOMMANDS:/,/^ *See /p' | sed -n 's/^  \([a-z][a-z-]*\) .*/\1/p'; }
section() {
  printf '.SS tern %s\n' "$*"
  "$program" "$@" --help | verbatim
  for word in $(commands "$@"); do section "$@" "$word"; done
}
version=$("$program" --version)
printf '.TH TERN 1 "" "tern %s" "Tern"\n' "$version"
printf '.SH NAME\ntern \\- Kubernetes-compatible cluster with replicated masters\n'
printf '.SH SYNOPSIS\n.B tern\n.I command\n.RI [ options ]\n'
printf '.SH DESCRIPTION\n'
"$program" --help | verbatim
printf '.SH COMMANDS\n'
# The overview has several commands in a line, with commas between them.
for word in $("$program" --help | sed -n 's/^  \([a-z][a-z, ]*[a-z]\)  .*/\1/p' | tr -d ,) version; do section "$word"; done
cat <<'TEXT'
.SH FILES
.TP
.I /etc/tern/master.env, /etc/tern/worker.env
Flags of the services tern\-master and tern\-worker.
.TP
.I /var/lib/tern
Data. Its directory pki gives full control over the cluster.
.TP
.I /var/backups/tern
Daily backups of a master.
.SH SEE ALSO
.BR systemctl (1),
.BR kubectl (1).
The documents are in /usr/share/doc/tern.
TEXT
