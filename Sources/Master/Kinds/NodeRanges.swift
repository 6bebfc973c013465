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

/// Finds overlaps with the pod CIDRs of stored Nodes. Every new node is compared with all others, so it remembers their
/// ranges, and reads only the Nodes that have changed.
final class NodeRangeFinder: Sendable {
    /// Every range that a Node was seen with, also if the Node no longer exists.
    private struct Seen {
        /// The Nodes were read up to this revision.
        var revision = Revision.zero
        /// The ranges and the keys of their Nodes, in two arrays so that a search reads only numbers.
        var ranges: [CIDR] = []
        var keys: [Key] = []
        var byKey: [Key: [CIDR]] = [:]
    }

    private let seen = Mutex(Seen())

    /// Finds one of these CIDRs that overlaps a pod CIDR of another node, and returns it with that node's name.
    func overlap(_ cidrs: [String], with view: KVView, except node: String) -> (range: String, node: String)? {
        let prefix = Key(StoreKey.prefix(.nodes))
        let ownKey = StoreKey.object(.nodes, namespace: nil, name: node)
        return seen.withLock { seen in
            Self.update(&seen, view, .prefix(prefix))
            for range in cidrs.compactMap({ CIDR($0) }) {
                for (index, other) in seen.ranges.enumerated() where other.overlaps(range) {
                    // The Node may have been deleted or replaced since it was seen.
                    let key = seen.keys[index]
                    guard key != ownKey, let kv = view.get(key), Self.ranges(of: kv).contains(other) else { continue }
                    return (range.description, String(decoding: key.bytes.dropFirst(prefix.bytes.count), as: UTF8.self))
                }
            }
            return nil
        }
    }

    private static func update(_ seen: inout Seen, _ view: KVView, _ nodes: KeyRange) {
        // Starts again once most entries are of deleted Nodes. A Node has at most two ranges.
        if seen.ranges.count > 4 * view.count(nodes) { seen = Seen() }
        view.forEach(nodes, modifiedAfter: seen.revision) { kv in
            for range in ranges(of: kv) where seen.byKey[kv.key]?.contains(range) != true {
                seen.byKey[kv.key, default: []].append(range)
                seen.ranges.append(range)
                seen.keys.append(kv.key)
            }
        }
        seen.revision = max(seen.revision, view.revision)
    }

    private static func ranges(of kv: KeyValue) -> [CIDR] {
        let spec = StoredObject(kv.value, revision: kv.modRevision)?.member("spec").flatMap { Wire.parse($0) }
        return NodeRanges.podCIDRs(spec).compactMap { CIDR($0) }
    }
}
