#!/bin/sh
# Runs a command with sudo, and passes on the variables that sudo would drop: the PATH, proxies, and Tern's own.
for name in PATH $(env | sed -nE 's/^(TERN_[A-Z_]+|(https?|no)_proxy|(HTTPS?|NO)_PROXY)=.*/\1/p'); do
  set -- "$name=$(printenv "$name")" "$@"
done
exec sudo env "$@"
