// Mirrors the contents of the kernel's Service table, and computes the transaction for a change of some Services. If
// two Services claim the same address and port, the first one wins, and the other takes over when it is gone. No I/O.
import API
import KernelNetwork

/// A Service's claim to a map key. If several Services claim the same key, the smallest claim wins.
struct MapClaim: Hashable, Comparable {
    /// Whether the address is not the Service's cluster IP. Such claims lose, because users can enter any external
    /// address, whereas the API server allocates cluster IPs.
    var isExternal: Bool
    var created: String
    /// The Service's `namespace/name`.
    var service: String
    var value: MapValue

    static func < (left: Self, right: Self) -> Bool {
        if left.isExternal != right.isExternal { return !left.isExternal }
        return (left.created, left.service) < (right.created, right.service)
    }
}

/// The new rules of one Service.
package struct ServiceChange: Sendable {
    package var key: String
    package var created: String
    package var clusterAddress: IPAddress?
    package var rules: ServiceRules

    /// `key` is `namespace/name`. For a deleted Service, `service` is nil and `rules` is empty.
    package init(key: String, service: ProxyService?, rules: ServiceRules) {
        self.key = key
        created = service?.created ?? ""
        clusterAddress = service?.clusterAddress
        self.rules = rules
    }
}

package struct RuleLedger: Sendable {
    /// The installed rules of each Service, by `namespace/name`.
    private var services: [String: ServiceRules] = [:]
    /// All claims to each map key, sorted so that the winning claim is first.
    private var claims: [MapKey: [MapClaim]] = [:]
    /// The number of map keys that refer to each shared chain.
    private var sharedChainReferences: [SpreadChain: Int] = [:]

    package init() {}

    /// The value that the kernel's maps hold for a key.
    package func value(_ key: MapKey) -> MapValue? { claims[key]?.first?.value }

    /// The elements that the kernel's sets and maps must have, as `TableContent` reads them.
    var elementSums: [String: Int] {
        var sums: [String: Int] = [:]
        for key in claims.keys {
            for entry in value(key)?.elements(key) ?? [] {
                sums[entry.map, default: 0] &+= TableContent.hash(of: entry.element)
            }
        }
        return sums
    }

    /// Records the Services' new rules and appends the differences to `batch`. Returns the chains that were written and
    /// those that are no longer referenced. The latter are only emptied; the caller must delete them later, because
    /// kernels before 6.2 release the references to them with a delay.
    package mutating func update(
        _ changes: [ServiceChange], _ batch: inout RuleBatch
    ) -> (written: [String], gone: [String]) {
        // The value that each affected key had before this update; nil inside if it had none.
        var oldValues: [MapKey: MapValue?] = [:]
        var written: [String: [ServiceRule]] = [:]
        var gone: [String] = []
        var newSets: [String] = []
        var oldSets: [String] = []
        for change in changes {
            let old = services[change.key] ?? ServiceRules()
            // Keep each endpoint at its old index where possible, so that fewer map elements change.
            let new = change.rules.reordered(like: old)
            guard old != new else { continue }
            for key in Set(old.elements.keys).union(new.elements.keys) where !oldValues.keys.contains(key) {
                oldValues[key] = .some(value(key))
            }
            replaceClaims(new.elements, change, replacing: old)
            written.merge(new.chains.filter { old.chains[$0.key] != $0.value }) { $1 }
            gone += old.chains.keys.filter { new.chains[$0] == nil }
            newSets += new.affinitySets.subtracting(old.affinitySets)
            oldSets += old.affinitySets.subtracting(new.affinitySets)
            services[change.key] = new == ServiceRules() ? nil : new
        }
        var elements = ElementChanges()
        for (key, old) in oldValues.sorted(by: { $0.key < $1.key }) { elements.add(key, old, value(key)) }
        // Shared chains (`SpreadChain`) pick a random endpoint. Services with equally many endpoints use the same one.
        let shared = updateSharedChainReferences(oldValues)
        gone += shared.gone.map(\.name)
        // Remove map elements first, so that none refers to a chain that is emptied below.
        write(elements.removed, areAdded: false, &batch)
        for chain in shared.new {
            batch.addChain(chain.name)
            batch.flushChain(chain.name)
            chain.write(&batch)
        }
        write(chains: written, newSets.sorted(), &batch)
        for chain in gone.sorted() { batch.flushChain(chain) }
        for set in oldSets.sorted() { batch.deleteSet(set) }
        write(elements.added, areAdded: true, &batch)
        return (written.keys.sorted() + shared.new.map(\.name), gone.sorted())
    }

    /// Updates the reference counts of the shared chains for the changed keys; `oldValues` has their old values.
    /// Returns the chains that have become necessary and those that are no longer used.
    private mutating func updateSharedChainReferences(
        _ oldValues: [MapKey: MapValue?]
    ) -> (new: [SpreadChain], gone: [SpreadChain]) {
        var changes: [SpreadChain: Int] = [:]
        for (key, old) in oldValues {
            if let chain = old?.chain { changes[chain, default: 0] -= 1 }
            if let chain = value(key)?.chain { changes[chain, default: 0] += 1 }
        }
        var (new, gone): ([SpreadChain], [SpreadChain]) = ([], [])
        for (chain, change) in changes.sorted(by: { $0.key < $1.key }) where change != 0 {
            let old = sharedChainReferences[chain] ?? 0
            sharedChainReferences[chain] = old + change == 0 ? nil : old + change
            if old == 0 { new.append(chain) }
            if old + change == 0 { gone.append(chain) }
        }
        return (new, gone)
    }

    private mutating func replaceClaims(
        _ elements: [MapKey: MapValue], _ change: ServiceChange, replacing old: ServiceRules
    ) {
        for key in old.elements.keys {
            claims[key]?.removeAll { $0.service == change.key }
            if claims[key]?.isEmpty == true { claims[key] = nil }
        }
        for (key, value) in elements {
            let claim = MapClaim(
                isExternal: key.address != change.clusterAddress, created: change.created, service: change.key,
                value: value)
            claims[key, default: []].append(claim)
            claims[key]?.sort()
        }
    }

    /// Creates the affinity sets and writes the chains. All chains are added before any rule, because rules refer to
    /// other chains.
    private func write(chains: [String: [ServiceRule]], _ sets: [String], _ batch: inout RuleBatch) {
        for set in sets {
            batch.addSet(
                SetDeclaration(name: set, key: [.address], timeoutMilliseconds: Self.defaultAffinityMilliseconds))
        }
        let names = chains.keys.sorted()
        for chain in names { batch.addChain(chain) }
        for chain in names {
            batch.flushChain(chain)
            for rule in chains[chain] ?? [] { rule.write(to: chain, &batch) }
        }
    }

    /// The default timeout of a session affinity set. Each element gets its Service's timeout, but the kernel allows
    /// per-element timeouts only in a set that has a default.
    private static let defaultAffinityMilliseconds: UInt64 = 10_800_000

    private func write(_ elements: [String: [SetElement]], areAdded: Bool, _ batch: inout RuleBatch) {
        for (map, elements) in elements.sorted(by: { $0.key < $1.key }) {
            batch.changeElements(map, elements, areAdded: areAdded)
        }
    }
}
