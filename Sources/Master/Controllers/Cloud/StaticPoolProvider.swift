// The cloud provider `static`, for bare-metal clusters. LoadBalancer Services get addresses from a configured pool, and
// the workers announce them on their network. A Service gets one address per IP family that the pool has.

import API

/// Assigns load balancer addresses from a pool. The provider is disabled unless a pool is configured.
package struct StaticPoolProvider: CloudProvider {
    /// The maximum size of the pool for each IP family. Further addresses are ignored.
    package static let addressesMax = 4096
    private let pool: [IPFamily: [String]]

    /// The number of Services that the largest family's addresses serve.
    package var size: Int { pool.values.map(\.count).max() ?? 0 }
    package var name: String { "static" }
    package var isAnnouncedByWorkers: Bool { true }

    /// Each text is an address, a range `a-b` or a CIDR. Returns nil if any text is invalid.
    package init?(pool entries: [String]) {
        var pool: [IPFamily: [String]] = [:]
        for text in entries {
            guard let addresses = Self.expand(text) else { return nil }
            guard let family = addresses.first?.family else { continue }
            let room = Self.addressesMax - (pool[family]?.count ?? 0)
            pool[family, default: []] += addresses.prefix(room).map(\.description)
        }
        self.pool = pool
    }

    /// Lists the addresses of one pool entry, at most `addressesMax`. Returns nil if the entry is invalid.
    private static func expand(_ text: String) -> [IPAddress]? {
        let bounds = text.split(separator: "-", omittingEmptySubsequences: false).map { IPAddress(String($0)) }
        if bounds.count == 2 {
            guard let first = bounds[0], let last = bounds[1], first.family == last.family, first <= last else {
                return nil
            }
            let count = min(last.number - first.number, UInt128(addressesMax - 1)) + 1
            return (0..<count).compactMap { IPAddress(first.family, number: first.number + $0) }
        }
        if let range = CIDR(text) {
            return (0..<min(range.size, UInt64(addressesMax))).compactMap { range.address(at: $0) }
        }
        return IPAddress(text).map { [$0] }
    }

    /// An instance exists as long as its Node does. Nodes of another provider are ignored.
    package func instance(node: String, providerID: String) async throws(CloudError) -> InstanceLookup {
        let staticID = "static://\(node)"
        return providerID.isEmpty || providerID == staticID ? .found(CloudInstance(providerID: staticID)) : .notManaged
    }

    /// Chooses the Service's addresses.
    package func ensureLoadBalancer(
        _ service: JSON, nodes: [String], choice: BalancerChoice
    )
        async throws(CloudError) -> [String]?
    {
        let text = service["spec", "loadBalancerIP"]?.string ?? ""
        let requested = IPAddress(text)?.description ?? text
        let families = (service["spec", "ipFamilies"]?.elements ?? []).compactMap {
            IPFamily(rawValue: $0.string ?? "")
        }
        let poolFamilies = (families.isEmpty ? [.v4] : families).filter { pool[$0]?.isEmpty == false }
        if !requested.isEmpty {
            guard let family = IPAddress(requested)?.family, pool[family]?.contains(requested) == true else {
                throw CloudError("address \(requested) is not in the pool")
            }
            guard poolFamilies.contains(family) else {
                throw CloudError("the Service has no \(family.rawValue) address")
            }
        }
        guard !poolFamilies.isEmpty else { throw CloudError("no free address in the pool") }
        var addresses: [String] = []
        for family in poolFamilies {
            addresses.append(try chooseAddress(family, requested: requested, choice))
        }
        return addresses
    }

    /// Chooses the Service's address in one family: its `loadBalancerIP`, else its current address, else the first free
    /// address.
    private func chooseAddress(
        _ family: IPFamily, requested: String, _ choice: BalancerChoice
    ) throws(CloudError) -> String {
        let pool = pool[family] ?? []
        if IPAddress(requested)?.family == family {
            guard !choice.isBarred(requested) else { throw CloudError("address \(requested) is taken") }
            return requested
        }
        if let old = choice.own.first(where: { pool.contains($0) && !choice.isBarred($0) }) { return old }
        guard let free = pool.first(where: { !choice.isBarred($0) }) else {
            throw CloudError("no free address in the pool")
        }
        return free
    }

    /// Does nothing: an address is free as soon as no Service has it.
    package func deleteLoadBalancer(namespace: String, name: String, uid: String) async throws(CloudError) {}

    /// Does nothing, because this provider manages no routes.
    package func ensureRoutes(_ routes: @Sendable () -> [CloudRoute]) async throws(CloudError) {}
}
