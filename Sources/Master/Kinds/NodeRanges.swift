// Reads the pod CIDRs of Nodes and finds overlaps between them. No I/O.
import API
import KVCore
import Objects

package enum NodeRanges {
    /// The pod CIDRs in a node's spec, from both `podCIDR` and `podCIDRs`.
    package static func podCIDRs(_ spec: JSON?) -> [String] {
        let primary = spec?["podCIDR"]?.string ?? ""
        let all = (spec?["podCIDRs"]?.elements ?? []).compactMap(\.string)
        return primary.isEmpty || all.contains(primary) ? all : [primary] + all
    }

    /// Finds one of these CIDRs that overlaps a pod CIDR of another node, and returns it with that node's name. For
    /// speed, only the nodes' specs are parsed.
    static func overlap(_ cidrs: [String], with view: KVView, except node: String) -> (range: String, node: String)? {
        let ranges = cidrs.compactMap { CIDR($0) }
        let prefix = StoreKey.prefix(.nodes)
        var firstOverlap: (range: String, node: String)?
        // The closure returns true to continue with the next Node, and false to stop.
        view.forEach(.prefix(Key(prefix))) { kv in
            let name = String(decoding: kv.key.bytes.dropFirst(prefix.utf8.count), as: UTF8.self)
            guard name != node, let stored = StoredObject(kv.value, revision: kv.modRevision),
                let spec = stored.member("spec").flatMap({ Wire.parse($0) })
            else { return true }
            let otherRanges = Self.podCIDRs(spec).compactMap { CIDR($0) }
            guard let range = ranges.first(where: { range in otherRanges.contains { $0.overlaps(range) } }) else {
                return true
            }
            firstOverlap = (range.description, name)
            return false
        }
        return firstOverlap
    }
}
