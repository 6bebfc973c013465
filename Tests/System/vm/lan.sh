# The network of test machines: a switch in a network namespace, with a DHCP and DNS server at 10.99.0.254. To be sourced.
vm=${TERN_VM_FOLDER:-$PWD/.build/vm}
machines=$vm/machines
lan=vm-$(printf %s "$PWD" | sha256sum | cut -c1-6)       # two clones do not collide
router=10.99.0.254

fail() { echo "test machines: $*" >&2; exit 1; }

lan_on() {
  mkdir -p "$vm/dhcp"
  if ! ip netns list | grep -q "^$lan\b"; then
    ip netns add "$lan"
    ip -n "$lan" link set lo up
    ip -n "$lan" link add switch type bridge forward_delay 0
    ip -n "$lan" address add "$router/24" dev switch
    ip -n "$lan" link set switch up
  fi
  [ -e "$vm/dnsmasq.pid" ] && [ -d "/proc/$(cat "$vm/dnsmasq.pid")" ] && return
  rm -f "$vm/leases"
  # Its answers for names outside stand for the Internet's: a pod resolves outside.test where its machine does.
  ip netns exec "$lan" dnsmasq --conf-file=/dev/null --pid-file="$vm/dnsmasq.pid" --user=root --interface=switch \
    --bind-interfaces --dhcp-authoritative --dhcp-range=10.99.0.100,10.99.0.200,1h --dhcp-hostsdir="$vm/dhcp" \
    --dhcp-leasefile="$vm/leases" --dhcp-option=option:router,$router --no-resolv --no-hosts \
    --address=/outside.test/192.0.2.1 --log-facility="$vm/dnsmasq.log"
}

lan_hardware() { # the hardware address of machine $1
  printf %s "$1" | sha256sum | sed 's/^\(..\)\(..\)\(..\)\(..\).*/02:54:\1:\2:\3:\4/'
}

lan_address() { # the address that machine $1 gets: a lasting one, as many routers give
  cut -d, -f2 "$vm/dhcp/$1"
}

lan_port() { # a place on the switch for machine $1, with the first free address
  [ -e "$vm/dhcp/$1" ] && return
  last=1
  # The server keeps the lease of a machine that is gone.
  while grep -qs -e ",10.99.0.$last\$" -e " 10.99.0.$last " "$vm"/dhcp/* "$vm/leases"; do last=$((last + 1)); done
  echo "$(lan_hardware "$1"),10.99.0.$last" >"$vm/dhcp/$1"
}

lan_move() { # the stopped machine $1 gets another address at its next start
  echo "$(lan_hardware "$1"),10.99.0.$((50 + $(lan_address "$1" | cut -d. -f4)))" >"$vm/dhcp.part"
  mv "$vm/dhcp.part" "$vm/dhcp/$1"
}

lan_unplug() { # the last machine switches everything off
  ip -n "$lan" link delete dev "$1" 2>/dev/null || true
  ip -n "$lan" -o link show master switch 2>/dev/null | grep -q . && return
  [ ! -e "$vm/dnsmasq.pid" ] || kill "$(cat "$vm/dnsmasq.pid")" 2>/dev/null || true
  rm -f "$vm/dnsmasq.pid"
  ip netns delete "$lan" 2>/dev/null || true
}
