#!/bin/bash
# Runs in a virtual machine and carries out what the machine outside asks for, in a folder that both see: so tests need neither
# the network nor a firewall that lets them in. NUMBER/todo is a command; its output goes to NUMBER/out, its exit code to NUMBER/code.
read -r line </proc/cmdline
share=${line##*test-share=}; share=${share%% *}
mkdir -p /run/test
mount -t hostfs none /run/test -o "$share" 2>/dev/null || mount -t 9p -o trans=virtio,cache=none share /run/test || exit 1
exec 9<> <(:)
while :; do
  for todo in /run/test/*/todo; do
    [ -e "$todo" ] || continue
    job=${todo%/todo}
    mv "$todo" "$job/doing"
    (
      cd /root && HOME=/root sh "$job/doing" </dev/null >"$job/out" 2>&1 9<&-
      echo $? >"$job/code.part"; mv "$job/code.part" "$job/code"
    ) &
  done
  read -r -t 0.1 -u 9
done
