// Reads the pod CIDRs of Nodes and finds overlaps between them. No I/O.
import API
import KVCore
import Objects
import Synchronization

package enum NodeRanges {
    /// The pod CIDRs in a node's spec, from both `podCIDR` and `podCIDRs`.
    package static func podCIDRs(_ spec: JSON?) -> [String] {
        let primary = spec?["podCIDR"]?.string ?? ""
        let all = (spec?["podCIDRs"]?.elements ?? []).compactMap(\.string)
        return primary.isEmpty || all.contains(primary) ? all : [primary] + all
    }
}

/// Finds overlaps with the pod CIDRs of stored Nodes. It parses each version of a Node only once, because every new
/// node is compared with all others.
final class NodeRangeFinder: Sendable {
    private struct Parsed {
        var key: Key
        var ranges: [CIDR]
    }

    /// The ranges by the revision at which a Node was written.
    private let parsed = Mutex<[Revision: Parsed]>([:])

    /// Finds one of these CIDRs that overlaps a pod CIDR of another node, and returns it with that node's name.
    func overlap(_ cidrs: [String], with view: KVView, except node: String) -> (range: String, node: String)? {
        let ranges = cidrs.compactMap { CIDR($0) }
        let prefix = Key(StoreKey.prefix(.nodes))
        let ownKey = StoreKey.object(.nodes, namespace: nil, name: node)
        return parsed.withLock { parsed in
            // Forgets old versions once they are the majority.
            if parsed.count > 2 * view.count(.prefix(prefix)) { parsed = [:] }
            var firstOverlap: (range: String, node: String)?
            // The closure returns true to continue with the next Node, and false to stop.
            view.forEach(.prefix(prefix)) { kv in
                let others = Self.ranges(of: kv, &parsed)
                guard let range = ranges.first(where: { range in others.contains { $0.overlaps(range) } }),
                    kv.key != ownKey
                else { return true }
                let name = String(decoding: kv.key.bytes.dropFirst(prefix.bytes.count), as: UTF8.self)
                firstOverlap = (range.description, name)
                return false
            }
            return firstOverlap
        }
    }

    private static func ranges(of kv: KeyValue, _ parsed: inout [Revision: Parsed]) -> [CIDR] {
        if let known = parsed[kv.modRevision], known.key == kv.key { return known.ranges }
        let spec = StoredObject(kv.value, revision: kv.modRevision)?.member("spec").flatMap { Wire.parse($0) }
        let ranges = NodeRanges.podCIDRs(spec).compactMap { CIDR($0) }
        parsed[kv.modRevision] = Parsed(key: kv.key, ranges: ranges)
        return ranges
    }
}
