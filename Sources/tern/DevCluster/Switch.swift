// The network of the development cluster: a bridge (the "switch") in a network namespace of its own, and a veth pair to
// each host's namespace. Nothing is created in the root namespace. Every step is idempotent and checks only its own
// result, so an interrupted setup can be repeated. A cluster on loopback has no switch.
import Glibc
import System

struct Switch {
    var layout: Layout

    func up() throws {
        if layout.isOnLoopback { return }
        try addNamespace(layout.switchNamespace)
        let name = layout.switchNamespace
        if !linkExists("br0", in: name) {
            // Without an address of its own, a bridge takes the lowest of its ports'. Faults such as `delay` exchange
            // the ports, and the hosts would then send their answers for the switch to an address that has gone.
            try ip(name, ["link", "add", "br0", "address", "02:00:00:00:00:01", "type", "bridge", "forward_delay", "0"])
        }
        try addAddresses(layout.gatewayAddresses, "br0", in: name)
        try ip(name, ["link", "set", "br0", "up"])
        for host in layout.hosts { try connect(host) }
    }

    func down() {
        for name in layout.hosts.map(layout.namespace) + [layout.switchNamespace]
        where Files.exists(layout.namespacePath(name)) {
            commandSucceeds(["ip", "netns", "delete", name])
        }
    }

    /// Sets the host's port on the bridge down or up, like pulling or plugging in a cable.
    func setPort(_ host: Host, up: Bool) throws {
        if up && layout.isOnLoopback { return }
        try layout.requireNamespaces("cutting a host off", instead: "'tern pause \(host.name)' silences it")
        try ip(layout.switchNamespace, ["link", "set", host.name, up ? "up" : "down"])
    }

    /// Creates the host's network namespace, and connects it to the bridge with a veth pair.
    private func connect(_ host: Host) throws {
        let namespace = layout.namespace(host)
        try addNamespace(namespace)
        if !linkExists("eth0", in: namespace) {
            try ip(
                layout.switchNamespace,
                ["link", "add", host.name, "type", "veth", "peer", "name", "eth0", "netns", namespace])
        }
        try addAddresses(host.addresses, "eth0", in: namespace)
        try ip(layout.switchNamespace, ["link", "set", host.name, "master", "br0", "up"])
        try ip(namespace, ["link", "set", "eth0", "up"])
        for gateway in layout.gatewayAddresses {
            try ip(namespace, [gateway.contains(":") ? "-6" : "-4", "route", "replace", "default", "via", gateway])
        }
    }

    /// Adds addresses to a link, without duplicate address detection, which would delay the IPv6 ones for a second.
    private func addAddresses(_ addresses: [String], _ link: String, in namespace: String) throws {
        for address in addresses {
            let prefix = ClusterAddresses.prefixLength(of: address)
            try ip(
                namespace,
                ["addr", "replace", "\(address)/\(prefix)", "dev", link] + (address.contains(":") ? ["nodad"] : []))
        }
    }

    private func addNamespace(_ name: String) throws {
        let path = layout.namespacePath(name)
        // Removes a stale file from an interrupted `ip netns add`, which creates the file before it mounts the
        // namespace there. If the namespace is mounted, the kernel refuses the removal.
        unlink(path)
        if !Files.exists(path) { try Subprocess.run(["ip", "netns", "add", name]) }
        try ip(name, ["link", "set", "lo", "up"])
    }

    private func linkExists(_ link: String, in namespace: String) -> Bool {
        commandSucceeds(["ip", "-n", namespace, "link", "show", link])
    }

    private func ip(_ namespace: String, _ arguments: [String]) throws {
        try Subprocess.run(["ip", "-n", namespace] + arguments)
    }
}

/// Runs a program and returns whether it exited with 0. Use it where a failure is an expected answer.
@discardableResult
func commandSucceeds(_ arguments: [String]) -> Bool {
    do { return try Subprocess.attempt(arguments).status == 0 } catch { return false }
}
