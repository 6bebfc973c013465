// Chooses the address by which other machines reach this one, if the operator gives none: the address in the network of
// the master that this machine joins, otherwise the address of the interface with the default route. No I/O.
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

    /// Chooses this machine's address for reaching `other`. If `other` is nil, chooses an address of `family`. Returns
    /// nil if there is no clear choice.
    package func address(towards other: IPAddress? = nil, family: IPFamily = .v4) -> IPAddress? {
        let family = other?.family ?? family
        let usable = usable(family)
        if let other, let near = usable.first(where: { $0.network.contains(other) }) { return near.address }
        let found = usable.first { $0.interface == defaultInterface(family) }
        return found?.address ?? (usable.count == 1 ? usable[0].address : nil)
    }

    /// Chooses a node's address again after the machine's addresses have changed. `known` is the node's current
    /// address, `interface` the interface that it was on, and `other` the address of a master.
    ///
    /// The node keeps `known` while the machine has it, unless only a different address is in the master's network.
    /// Otherwise the choice is an address in the master's network, then one on `interface`, then one on the interface
    /// of the default route. `isSure` is false in the last case, because the cluster may not reach that address.
    /// Returns nil if there is no such address.
    package func next(
        after known: IPAddress?, on interface: String?, towards other: IPAddress?
    ) -> (address: IPAddress, isSure: Bool)? {
        let family = known?.family ?? other?.family ?? .v4
        let usable = usable(family)
        let near = usable.filter { one in other.map { one.network.contains($0) } ?? false }
        if let known, (near.isEmpty ? usable : near).contains(where: { $0.address == known }) { return (known, true) }
        if let sure = near.first ?? usable.first(where: { $0.interface == interface }) { return (sure.address, true) }
        return usable.first { $0.interface == defaultInterface(family) }.map { ($0.address, false) }
    }

    private func usable(_ family: IPFamily) -> [Candidate] {
        candidates.filter { $0.address.family == family && !$0.address.isLoopback && !$0.address.isLinkLocal }
    }

    private func defaultInterface(_ family: IPFamily) -> String? {
        family == .v4 ? defaultInterface : defaultInterfaceV6
    }

    /// The interface of the IPv6 default route. The kernel's built-in reject route on `lo` is skipped.
    package var defaultInterfaceV6: String? {
        for line in routesV6.split(separator: "\n") {
            let cells: [Substring] = line.split(whereSeparator: { $0 == " " || $0 == "\t" })
            guard cells.count > 9, cells[0].allSatisfy({ $0 == "0" }), cells[1] == "00", cells[9] != "lo" else {
                continue
            }
            return String(cells[9])
        }
        return nil
    }

    private var defaultInterface: String? {
        for line in routes.split(separator: "\n") {
            let cells: [Substring] = line.split(whereSeparator: { $0 == " " || $0 == "\t" })
            // The destination and its mask are 0.0.0.0.
            if cells.count > 7, cells[1] == "00000000", cells[7] == "00000000" { return String(cells[0]) }
        }
        return nil
    }
}
