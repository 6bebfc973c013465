// Chooses the address by which other machines reach this one, if the operator gives none: the address from which the
// kernel reaches the master that this machine joins, otherwise that of the default route's interface. No I/O.
import API

package struct AddressChoice: Sendable {
    /// An address with its network.
    package struct Candidate: Hashable, Sendable {
        package var interface: String
        package var address: IPAddress
        package var network: CIDR

        package init(interface: String, address: IPAddress, network: CIDR) {
            self.interface = interface
            self.address = address
            self.network = network
        }
    }

    package var candidates: [Candidate]
    /// The kernel's table of IPv4 routes, as `/proc/net/route` shows it.
    package var routes: String
    /// The IPv6 routes, as `/proc/net/ipv6_route` shows them.
    package var routesV6: String

    package init(candidates: [Candidate], routes: String, routesV6: String = "") {
        self.candidates = candidates
        self.routes = routes
        self.routesV6 = routesV6
    }

    /// Chooses this machine's address for reaching `master`. If `master` is nil, chooses an address of `family`.
    /// `source` is the kernel's choice for `master`, which counts unless it is a loopback, shared or excluded address.
    /// Returns nil if there is no clear choice.
    package func address(
        towards master: IPAddress? = nil, source: IPAddress? = nil, family: IPFamily = .v4
    ) -> IPAddress? {
        let family = master?.family ?? family
        let usable = usable(family)
        if usable.contains(where: { $0.address == source }) { return source }
        if let master, let sameNetwork = usable.first(where: { $0.network.contains(master) }) {
            return sameNetwork.address
        }
        let onDefaultRoute = usable.first { $0.interface == defaultInterface(family) }
        return onDefaultRoute?.address ?? (usable.count == 1 ? usable[0].address : nil)
    }

    /// Chooses a node's address again after the machine's addresses have changed. `current` is the node's current
    /// address, `interface` the interface that it was on, and `master` the address of a master.
    ///
    /// The node keeps `current` while the machine has it, unless only a different address is in the master's network.
    /// Otherwise the choice is an address in the master's network, then one on `interface`, then the kernel's `source`,
    /// or one on the interface of the default route. `isSure` is false for the last two, because the cluster may
    /// not reach that address. Returns nil if there is no such address.
    package func next(
        after current: IPAddress?, on interface: String?, towards master: IPAddress?, source: IPAddress? = nil
    ) -> (address: IPAddress, isSure: Bool)? {
        let family = current?.family ?? master?.family ?? .v4
        let usable = usable(family)
        let sameNetwork = usable.filter { candidate in master.map { candidate.network.contains($0) } ?? false }
        if let current, (sameNetwork.isEmpty ? usable : sameNetwork).contains(where: { $0.address == current }) {
            return (current, true)
        }
        if let preferred = sameNetwork.first ?? usable.first(where: { $0.interface == interface }) {
            return (preferred.address, true)
        }
        let routed: Candidate? = usable.first { $0.address == source }
        return (routed ?? usable.first { $0.interface == defaultInterface(family) }).map { ($0.address, false) }
    }

    /// A network of this machine that the cluster's `range` would hide: that of an address, or a route within the
    /// range. A wider route only sums up others, as the default route does. The devices of pods do not count.
    package func network(
        hiddenBy range: CIDR, routed: [(interface: String, network: CIDR)]
    ) -> (interface: String, network: CIDR)? {
        let own: [(interface: String, network: CIDR)] = candidates.map { ($0.interface, $0.network) }
        return (own + routed.filter { $0.network.prefix >= range.prefix }).first { interface, network in
            network.overlaps(range) && !interface.hasPrefix("tern.") && !interface.hasPrefix("veth")
        }
    }

    private func usable(_ family: IPFamily) -> [Candidate] {
        candidates.filter {
            $0.address.family == family && !$0.address.isLoopback && !$0.address.isLinkLocal && !isShared($0)
        }
    }

    /// An address that moves between machines is on the loopback device, and in the network of another device.
    private func isShared(_ candidate: Candidate) -> Bool {
        candidate.interface == "lo"
            && candidates.contains { $0.interface != "lo" && $0.network.contains(candidate.address) }
    }

    private func defaultInterface(_ family: IPFamily) -> String? {
        family == .v4 ? defaultInterface : defaultInterfaceV6
    }

    /// The interface of the IPv6 default route. The kernel's built-in reject route on `lo` is skipped.
    package var defaultInterfaceV6: String? {
        for line in routesV6.split(separator: "\n") {
            let columns: [Substring] = line.split(whereSeparator: { $0 == " " || $0 == "\t" })
            // Columns 0, 1 and 9 are the destination, its prefix length and the interface.
            guard columns.count > 9, columns[0].allSatisfy({ $0 == "0" }), columns[1] == "00", columns[9] != "lo" else {
                continue
            }
            return String(columns[9])
        }
        return nil
    }

    private var defaultInterface: String? {
        for line in routes.split(separator: "\n") {
            let columns: [Substring] = line.split(whereSeparator: { $0 == " " || $0 == "\t" })
            // Column 0 is the interface. The destination (column 1) and its mask (column 7) must be 0.0.0.0.
            if columns.count > 7, columns[1] == "00000000", columns[7] == "00000000" { return String(columns[0]) }
        }
        return nil
    }
}
