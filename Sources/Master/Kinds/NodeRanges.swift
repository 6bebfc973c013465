// Reads the pod CIDRs of Nodes and finds overlaps between them. No I/O.
import API
import KVCore
import Objects

package enum NodeRanges {
    /// The pod CIDRs in a node's spec, from both `podCIDR` and `podCIDRs`.
    package static func podCIDRs(_ spec: JSON?) -> [String] {
        let one = spec?["podCIDR"]?.string ?? ""
        let all = (spec?["podCIDRs"]?.elements ?? []).compactMap(\.string)
        return one.isEmpty || all.contains(one) ? all : [one] + all
    }

    /// Finds one of these CIDRs that overlaps a pod CIDR of another node, and returns it with that node's name. For
    /// speed, only the nodes' specs are parsed.
    static func overlap(_ texts: [String], with view: KVView, except node: String) -> (range: String, node: String)? {
        let ranges = texts.compactMap { CIDR($0) }
        let prefix = StoreKey.prefix(.nodes)
        var found: (range: String, node: String)?
        view.forEach(.prefix(Key(prefix))) { kv in
            let name = String(decoding: kv.key.bytes.dropFirst(prefix.utf8.count), as: UTF8.self)
            guard name != node, let stored = StoredObject(kv.value, revision: kv.modRevision),
                let spec = stored.member("spec").flatMap({ Wire.parse($0) })
            else { return true }
            let others = Self.podCIDRs(spec).compactMap { CIDR($0) }
            guard let range = ranges.first(where: { range in others.contains { $0.overlaps(range) } }) else {
                return true
            }
            found = (range.description, name)
            return false
        }
        return found
    }
}
