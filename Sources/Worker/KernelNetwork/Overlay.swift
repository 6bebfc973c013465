// Configures the pod overlay network in the kernel: the VXLAN device, neighbours, forwarding entries and routes,
// according to the plan in `OverlayPeer.swift`. One tunnel carries both IP families. It touches only its own device and
// routes, and picks another VNI if another program's tunnel has the default one.
import API
import CLinux
import Glibc
import Logging

/// How packets travel between nodes.
package enum OverlayBackend: String, Sendable, CaseIterable {
    case vxlan, hostGateway = "host-gw"
    /// Tern sets up no routes between nodes; another network plugin does.
    case foreign = "none"

    /// The valid names, for error messages.
    package static let names = "vxlan, host-gw or none"
}

/// Manages this node's overlay device and routes. Not thread-safe.
package final class Overlay {
    /// The name of the VXLAN device.
    package static let device = "tern.1"
    package static let vxlanPort: UInt16 = 8472
    /// The VNIs to choose from if another program's device already uses the default VNI.
    static let alternativeVNIs: ClosedRange<UInt32> = 84...183

    /// The VXLAN overhead per packet: the outer IP, UDP and VXLAN headers, and the inner Ethernet header.
    static func overheadBytes(_ family: IPFamily) -> UInt32 { family == .v4 ? 50 : 70 }
    /// The lowest MTU that these families allow. The kernel switches IPv6 off below its minimum.
    static func minimumMTU(_ families: [IPFamily]) -> UInt32 { families.contains(.v6) ? 1280 : 68 }

    /// The protocol number of `host-gw` routes. They are on a shared device, so a restarted worker needs it to find
    /// them.
    package static let routeProtocol: UInt8 = 84

    /// The netlink connection.
    private let links: Links
    /// This node's name, addresses and pod CIDRs (`podNetworks`).
    private let localNode: OverlayPeer
    private let backend: OverlayBackend
    /// For each IP family, the index of the device through which other nodes' pods are reached.
    package private(set) var devices: [IPFamily: UInt32] = [:]
    /// The VNI on which this node receives; nil unless the backend is VXLAN.
    package private(set) var tunnelNumber: UInt32?
    /// The name of another program's device that uses the default VNI, if any.
    package private(set) var rival: String?
    /// The peers whose routes are installed; nil until the first `reconcile`, when routes of an earlier run may still
    /// exist.
    private var current: Set<OverlayPeer>?
    /// The addresses of the nodes that may send VXLAN packets here, as of the last `reconcile`; nil without VXLAN.
    package private(set) var tunnelPeers: Set<IPAddress>?
    /// The VXLAN device's settings as the kernel reported them at first.
    private var deviceSettings: VXLANDevice?
    /// The MTU for pods' interfaces, unless their traffic is encrypted.
    package let mtu: UInt32
    package let uplinkMTU: UInt32

    /// The MTU for pods' interfaces if their VXLAN packets travel through WireGuard.
    package var encryptedMTU: UInt32 {
        let overhead: UInt32 = Self.overheadBytes(outerFamily)
        let least: UInt32 = Self.minimumMTU(localNode.podNetworks.map(\.family)) + overhead
        return max(WireGuard.payloadBytes(uplinkMTU: uplinkMTU, outerFamily), least) - overhead
    }

    /// The source of the tunnel's outer packets.
    package var address: IPAddress { localNode.addresses[0] }

    /// The IP family of the tunnel's outer packets.
    private var outerFamily: IPFamily { localNode.addresses[0].family }

    /// Creates the VXLAN device, or keeps an existing one with the same settings. A kept device keeps its routes, so
    /// other nodes stay reachable until `reconcile` runs. `number` is the VNI, if the operator has chosen one.
    package init(me localNode: OverlayPeer, backend: OverlayBackend, number: UInt32? = nil) throws(NetlinkError) {
        self.localNode = localNode
        self.backend = backend
        links = try Links()
        // The devices that have the node's addresses. A tunnel uses only the first address.
        var uplinks: [(index: UInt32, mtu: UInt32)] = []
        let families = localNode.podNetworks.map(\.family)
        for address in backend == .vxlan ? Array(localNode.addresses.prefix(1)) : localNode.addresses {
            guard let uplink = try links.device(carrying: address) else {
                throw NetlinkError(request: "find the device with the node's address \(address)", errno: ENODEV)
            }
            uplinks.append(uplink)
            devices[address.family] = uplink.index
        }
        uplinkMTU = uplinks.map(\.mtu).min() ?? 1500
        guard backend == .vxlan else {
            mtu = uplinkMTU
            return
        }
        let local = localNode.addresses[0]
        let overhead = Self.overheadBytes(local.family)
        // The uplink's MTU minus the tunnel's overhead, but at least the minimum of the pods' IP families.
        mtu = max(uplinkMTU, Self.minimumMTU(families) + overhead) - overhead
        let (vni, rival) = try Self.chooseVNI(number, links)
        (tunnelNumber, self.rival) = (vni, rival)
        let wanted = VXLANDevice(
            id: vni, uplink: uplinks[0].index, local: local, port: Self.vxlanPort, mac: localNode.mac, mtu: mtu)
        let index = try Self.makeDevice(wanted, links)
        devices = Dictionary(uniqueKeysWithValues: families.map { ($0, index) })
        try activate(index)
        try removeEarlierAddresses(index)
        deviceSettings = try links.vxlan(Self.device)
    }

    /// Chooses a VNI that no other device uses on the same port, as the kernel requires. It prefers the default VNI,
    /// because nodes of earlier releases support no other. Throws if the operator's choice, `configured`, is taken.
    private static func chooseVNI(
        _ configured: UInt32?, _ links: Links
    ) throws(NetlinkError) -> (vni: UInt32, rival: String?) {
        let others = try links.tunnels().filter { $0.name != device && $0.port == vxlanPort }
        let wanted = configured ?? OverlayPeer.defaultTunnelNumber
        guard let rival = others.first(where: { $0.vni == wanted })?.name else { return (wanted, nil) }
        let taken = Set(others.map(\.vni))
        guard configured == nil, let vni = alternativeVNIs.first(where: { !taken.contains($0) }) else {
            throw NetlinkError(request: "create \(device): \(rival) has the tunnel number \(wanted)", errno: EEXIST)
        }
        return (vni, rival)
    }

    /// Gives the device the first address of each pod CIDR of this node, and brings it up.
    private func activate(_ index: UInt32) throws(NetlinkError) {
        for network in localNode.podNetworks { try links.addAddress(network.address, to: index) }
        do throws(NetlinkError) { try links.setUp(index) } catch {
            guard error.errno == EADDRINUSE else { throw error }
            throw NetlinkError(
                request: "start \(Self.device): another network has UDP port \(Self.vxlanPort) (with --overlay none "
                    + "it connects the pods)", errno: EADDRINUSE)
        }
    }

    /// Removes the addresses of pod CIDRs that the node no longer has. Each is the gateway to the CIDR's next owner.
    private func removeEarlierAddresses(_ index: UInt32) throws(NetlinkError) {
        let own = localNode.podNetworks.map(\.address)
        for entry in try links.interfaceAddresses() where entry.device == index && entry.range.isSingleAddress {
            if !own.contains(entry.address) { try links.removeAddress(entry.address, from: index) }
        }
    }

    /// Creates the VXLAN device, replacing one with other settings, and returns its index.
    private static func makeDevice(_ wanted: VXLANDevice, _ links: Links) throws(NetlinkError) -> UInt32 {
        if let old = links.index(of: device), try links.vxlan(device) != wanted { try links.delete(link: old) }
        if links.index(of: device) == nil { try links.addVXLAN(device, wanted) }
        guard let index = links.index(of: device) else { throw NetlinkError(request: "find \(device)", errno: ENODEV) }
        return index
    }

    /// The other nodes of this complete list to which the overlay leads.
    package func peers(among nodes: [OverlayPeer]) -> [OverlayPeer] {
        OverlayChange.plan(
            current: [], desired: nodes.compactMap(reachable), except: localNode.node, own: localNode.podNetworks
        ).add
    }

    /// Updates the kernel's entries to match `nodes`, which must be the complete list. Only entries that differ are
    /// changed, so traffic to a peer continues while, for example, it gains a second pod CIDR.
    package func reconcile(_ nodes: [OverlayPeer]) throws(NetlinkError) {
        let before = current
        let change = OverlayChange.plan(
            current: before ?? [], desired: nodes.compactMap(reachable), except: localNode.node,
            own: localNode.podNetworks)
        let wanted = (before ?? []).subtracting(change.remove).union(change.add)
        if backend == .vxlan { tunnelPeers = Set(wanted.compactMap { $0.address(outerFamily) }) }
        let (old, new) = (entries(change.remove), entries(change.add))
        // Clear `current` until the update has succeeded, so that the call after an error reinstalls everything.
        current = nil
        // One node's invalid data must not block the entries of the others.
        var errors: [NetlinkError] = []
        remove(old, except: new, &errors)
        add(new, except: old, &errors)
        if before == nil { remove(try installed(), except: new, &errors) }
        if let firstError = errors.first { throw firstError }
        current = wanted
    }

    /// The entries that the kernel has for this backend, which include those of an earlier run.
    private func installed() throws(NetlinkError) -> Entries {
        var found = Entries()
        for (family, device) in devices {
            found.routes.formUnion(try links.routes(family, origin: origin).filter { $0.device == device })
        }
        guard let vni = tunnelNumber, let device = devices.values.first else { return found }
        for family in devices.keys { found.neighbours.formUnion(try present(family.number, on: device, vni: 0)) }
        found.forwarding = Set(try present(AF_BRIDGE, on: device, vni: vni))
        return found
    }

    /// The result of `restore`.
    package enum Loss: Sendable {
        /// No entry was missing.
        case whole
        case restored
        /// The device was deleted, replaced or changed, so the overlay must be created again.
        case gone
    }

    /// Restores entries that vanished because another program removed them or a device went down. If another program
    /// has installed its own route to a pod CIDR, that route is left alone.
    package func restore() throws(NetlinkError) -> Loss {
        if backend == .vxlan {
            guard let index = links.index(of: Self.device), devices.values.first == index,
                try links.vxlan(Self.device) == deviceSettings
            else { return .gone }
            try activate(index)
        } else {
            for address in localNode.addresses where devices[address.family] != nil {
                guard try links.device(carrying: address)?.index == devices[address.family] else { return .gone }
            }
        }
        // Without `current`, the next `reconcile` reinstalls everything anyway.
        guard let current else { return .restored }
        var wanted = entries(Array(current))
        for family in devices.keys { wanted.routes.subtract(try routesAlreadyPresent(wanted.routes, family)) }
        if let vni = tunnelNumber, let device = devices.values.first {
            for family in devices.keys { wanted.neighbours.subtract(try present(family.number, on: device, vni: 0)) }
            wanted.forwarding.subtract(try present(AF_BRIDGE, on: device, vni: vni))
        }
        var errors: [NetlinkError] = []
        add(wanted, except: Entries(), &errors)
        if let firstError = errors.first { throw firstError }
        return wanted.routes.isEmpty && wanted.neighbours.isEmpty && wanted.forwarding.isEmpty ? .whole : .restored
    }

    /// The device's neighbour or forwarding entries. `vni` is that of the entries for which the kernel names none.
    private func present(_ family: Int32, on device: UInt32, vni: UInt32) throws(NetlinkError) -> [Neighbour] {
        try links.permanentEntries(family, on: device).map {
            Neighbour(address: $0.address, mac: $0.mac, device: device, vni: $0.vni ?? vni, via: $0.via)
        }
    }

    /// Returns those of `routes` in this family whose destination already has a route in the main table.
    private func routesAlreadyPresent(_ routes: Set<LinkRoute>, _ family: IPFamily) throws(NetlinkError) -> [LinkRoute]
    {
        let present = try links.destinations(family)
        return routes.filter { $0.destination.family == family && present.contains($0.destination) }
    }

    /// Removes the devices and the `host-gw` routes of earlier runs, for when another plugin takes over.
    package static func remove() throws(NetlinkError) {
        try WireGuard.remove()
        let links = try Links()
        if try links.vxlan(device) != nil, let index = links.index(of: device) { try links.delete(link: index) }
        for family in [IPFamily.v4, .v6] {
            for route in try links.routes(family, origin: routeProtocol) where route.destination.family == family {
                try links.removeRoute(route)
            }
        }
    }

    /// Returns the other nodes' pod CIDRs that are routed through the tunnel, each with its gateway address.
    package static func tunnelRoutes() throws(NetlinkError) -> [(pods: CIDR, gateway: IPAddress)] {
        let links = try Links()
        guard let index = links.index(of: device) else { return [] }
        let origin = UInt8(RTPROT_STATIC)
        // The routes of one IP family are enough, because the same tunnel carries both.
        var routes = try links.routes(.v4, origin: origin).filter { $0.device == index }
        if routes.isEmpty { routes = try links.routes(.v6, origin: origin).filter { $0.device == index } }
        return routes.map { ($0.destination, $0.gateway) }
    }

    /// The protocol number that marks this backend's routes in the kernel.
    private var origin: UInt8 { backend == .vxlan ? UInt8(RTPROT_STATIC) : Self.routeProtocol }

    /// Returns the peer with only the addresses that this node's backend can use, or nil if none remains.
    private func reachable(_ peer: OverlayPeer) -> OverlayPeer? {
        let families = backend == .vxlan ? [outerFamily] : localNode.podNetworks.map(\.family)
        var usable = peer
        usable.addresses = peer.addresses.filter { families.contains($0.family) }
        // Without VXLAN the VNI is irrelevant. Reset it, so that a change of it does not count as a changed peer.
        if backend != .vxlan { usable.tunnelNumber = OverlayPeer.defaultTunnelNumber }
        return usable.addresses.isEmpty ? nil : usable
    }

    /// A neighbour entry or a VXLAN forwarding entry.
    private struct Neighbour: Hashable {
        var address: IPAddress
        var mac: [UInt8]
        var device: UInt32
        /// The VNI of a forwarding entry; 0 for a neighbour entry.
        var vni: UInt32 = 0
        /// The index of the device through which a forwarding entry sends; nil if the routes choose it.
        var via: UInt32?
    }

    /// The kernel's entries for some peers.
    private struct Entries {
        var routes: Set<LinkRoute> = []
        /// For VXLAN only: `neighbours` maps gateway addresses to MACs, and `forwarding` maps MACs to node addresses.
        var neighbours: Set<Neighbour> = []
        var forwarding: Set<Neighbour> = []
    }

    private func entries(_ peers: [OverlayPeer]) -> Entries {
        var result = Entries()
        for peer in peers {
            // Skip pod CIDRs of an IP family that this node does not have.
            for network in peer.podNetworks {
                // With VXLAN, the gateway is the first address of the peer's pod CIDR, which its tunnel device has.
                guard let device = devices[network.family],
                    let gateway = backend == .vxlan ? network.address : peer.address(network.family)
                else { continue }
                result.routes.insert(LinkRoute(destination: network, gateway: gateway, device: device))
                guard backend == .vxlan, let address = peer.address(outerFamily) else { continue }
                result.neighbours.insert(Neighbour(address: gateway, mac: peer.mac, device: device))
                var entry = Neighbour(address: address, mac: peer.mac, device: device, vni: peer.tunnelNumber)
                if case .encrypted(let via, let inner) = peer.way { (entry.address, entry.via) = (inner, via) }
                // The device drops the frames for a MAC without an entry.
                if peer.way != .blocked { result.forwarding.insert(entry) }
            }
        }
        return result
    }

    private func remove(_ old: Entries, except new: Entries, _ errors: inout [NetlinkError]) {
        Self.collectingErrors(old.routes.subtracting(new.routes), &errors) { route throws(NetlinkError) in
            try links.removeRoute(route)
        }
        Self.collectingErrors(old.neighbours.subtracting(new.neighbours), &errors) { entry throws(NetlinkError) in
            try links.removeNeighbour(entry.address, mac: entry.mac, on: entry.device)
        }
        // A new entry replaces that of its MAC in one step.
        let kept: Set<[UInt8]> = Set(new.forwarding.map(\.mac))
        Self.collectingErrors(old.forwarding.filter { !kept.contains($0.mac) }, &errors) { entry throws(NetlinkError) in
            try links.removeForwarding(mac: entry.mac, on: entry.device)
        }
    }

    private func add(_ new: Entries, except old: Entries, _ errors: inout [NetlinkError]) {
        Self.collectingErrors(new.forwarding.subtracting(old.forwarding), &errors) { entry throws(NetlinkError) in
            try links.setForwarding(mac: entry.mac, to: entry.address, vni: entry.vni, via: entry.via, on: entry.device)
        }
        Self.collectingErrors(new.neighbours.subtracting(old.neighbours), &errors) { entry throws(NetlinkError) in
            try links.setNeighbour(entry.address, mac: entry.mac, on: entry.device)
        }
        Self.collectingErrors(new.routes.subtracting(old.routes), &errors) { route throws(NetlinkError) in
            try links.setRoute(route, isOnLink: backend == .vxlan, origin: origin)
        }
    }

    /// Calls `body` for every element and collects the errors in `errors` instead of stopping.
    private static func collectingErrors<Element>(
        _ all: Set<Element>, _ errors: inout [NetlinkError], _ body: (Element) throws(NetlinkError) -> Void
    ) {
        for entry in all { do throws(NetlinkError) { try body(entry) } catch { errors.append(error) } }
    }
}
