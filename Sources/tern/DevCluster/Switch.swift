// The network of the development cluster: a bridge in a namespace of its own, and a veth from it to each host's
// namespace. Nothing is made in the root namespace. Every step may be repeated, also after it was interrupted: what
// exists is kept, and no step concludes from an earlier one's result that it was done.
import Glibc
import Worker

struct Switch {
    var layout: Layout

    func up() throws {
        try addNamespace(layout.switchNamespace)
        let name = layout.switchNamespace
        if !linkExists("br0", in: name) {
            try ip(name, ["link", "add", "br0", "type", "bridge", "forward_delay", "0"])
        }
        try address(layout.gatewayAddresses, "br0", in: name)
        try ip(name, ["link", "set", "br0", "up"])
        for host in layout.hosts { try plug(host) }
    }

    func down() {
        for name in layout.hosts.map(layout.namespace) + [layout.switchNamespace]
        where Files.exists(layout.namespacePath(name)) {
            attempt(["ip", "netns", "delete", name])
        }
    }

    /// Takes the host's port of the switch down, or up again: a pulled cable.
    func setPort(_ host: Host, up: Bool) throws {
        try ip(layout.switchNamespace, ["link", "set", host.name, up ? "up" : "down"])
    }

    private func plug(_ host: Host) throws {
        let namespace = layout.namespace(host)
        try addNamespace(namespace)
        if !linkExists("eth0", in: namespace) {
            try ip(
                layout.switchNamespace,
                ["link", "add", host.name, "type", "veth", "peer", "name", "eth0", "netns", namespace])
        }
        try address(host.addresses, "eth0", in: namespace)
        try ip(layout.switchNamespace, ["link", "set", host.name, "master", "br0", "up"])
        try ip(namespace, ["link", "set", "eth0", "up"])
        for gateway in layout.gatewayAddresses {
            try ip(namespace, [gateway.contains(":") ? "-6" : "-4", "route", "replace", "default", "via", gateway])
        }
        if host.role == .worker { releaseLoadBalancers(host) }
    }

    /// Adds addresses to a link, without duplicate address detection, which would delay the IPv6 ones for a second.
    private func address(_ addresses: [String], _ link: String, in namespace: String) throws {
        for address in addresses {
            let prefix = ClusterAddresses.prefix(of: address)
            try ip(
                namespace,
                ["addr", "replace", "\(address)/\(prefix)", "dev", link] + (address.contains(":") ? ["nodad"] : []))
        }
    }

    /// Removes the local routes for load balancer addresses that earlier releases set. Workers now announce the
    /// addresses themselves.
    private func releaseLoadBalancers(_ host: Host) {
        for range in layout.loadBalancerRanges {
            attempt(["ip", "-n", layout.namespace(host), "route", "del", "local", range, "dev", "lo"])
        }
    }

    private func addNamespace(_ name: String) throws {
        let path = layout.namespacePath(name)
        // `ip` makes the file, then mounts the namespace on it: a file alone is left from a call that was interrupted.
        // The kernel refuses to remove one that has its mount.
        unlink(path)
        if !Files.exists(path) { try Subprocess.run(["ip", "netns", "add", name]) }
        try ip(name, ["link", "set", "lo", "up"])
    }

    private func linkExists(_ link: String, in namespace: String) -> Bool {
        attempt(["ip", "-n", namespace, "link", "show", link])
    }

    private func ip(_ namespace: String, _ arguments: [String]) throws {
        try Subprocess.run(["ip", "-n", namespace] + arguments)
    }
}

/// Whether a program ran and exited with 0; for questions whose "no" is an answer.
@discardableResult
func attempt(_ arguments: [String]) -> Bool {
    do { return try Subprocess.attempt(arguments).status == 0 } catch { return false }
}
