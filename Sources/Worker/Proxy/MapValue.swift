// The value of one key in the proxy's nftables maps, and its conversion to the kernel's elements.
import Network

package enum MapValue: Hashable, Sendable {
    /// The key is an element of a set and has no value.
    case member
    case verdict(Verdict)
    /// Each new connection goes to one of these endpoints, chosen by a chain that several Services share.
    case spread([ServiceTarget], SpreadChain.Front)

    /// The shared chain that this value needs.
    var chain: SpreadChain? {
        if case .spread(let targets, let front) = self { SpreadChain(front: front, count: targets.count) } else { nil }
    }

    /// The kernel elements for the key: first the one in its own map, then the endpoints by index.
    func elements(_ key: MapKey) -> [PlacedElement] {
        func own(_ value: SetElement.Value) -> PlacedElement {
            PlacedElement(map: key.map.rawValue, element: SetElement(key: key.bytes, value: value))
        }
        switch self {
        case .member: return [own(.none)]
        case .verdict(let verdict): return [own(.verdict(verdict))]
        case .spread(let targets, let front):
            let map = EndpointMap(key.map).rawValue
            return [own(.verdict(.goto(SpreadChain(front: front, count: targets.count).name)))]
                + targets.enumerated().map { at, target in
                    let number = RuleExpression.ofHost(UInt32(at))
                    return PlacedElement(
                        map: map, element: SetElement(key: key.bytes + number, value: .bytes(target.bytes)))
                }
        }
    }
}

/// An element together with its set or map.
struct PlacedElement: Hashable {
    var map: String
    var element: SetElement
}

/// The elements that a transaction removes and adds.
struct ElementChanges {
    private(set) var removed: [String: [SetElement]] = [:]
    private(set) var added: [String: [SetElement]] = [:]

    /// Records the changes from `old` to `new` for one key. Elements are compared by index, because elements at the
    /// same index of `elements` have the same kernel key.
    mutating func add(_ key: MapKey, _ old: MapValue?, _ new: MapValue?) {
        guard old != new else { return }
        let (old, new) = (old?.elements(key) ?? [], new?.elements(key) ?? [])
        for at in 0..<max(old.count, new.count) {
            let (gone, wanted) = (at < old.count ? old[at] : nil, at < new.count ? new[at] : nil)
            guard gone != wanted else { continue }
            if let gone { removed[gone.map, default: []].append(SetElement(key: gone.element.key)) }
            if let wanted { added[wanted.map, default: []].append(wanted.element) }
        }
    }
}
