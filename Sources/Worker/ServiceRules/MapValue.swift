// The value of one key in the proxy's nftables maps, and its conversion to the kernel's elements.
import KernelNetwork

package enum MapValue: Hashable, Sendable {
    /// The key is an element of a set and has no value.
    case member
    /// Matching packets get this nftables verdict, such as `drop` or `goto` a chain.
    case verdict(Verdict)
    /// Each new connection goes to one of these endpoints, chosen by a chain that several Services share. The
    /// frontend is the kind of address that the key has: cluster IP, external address or node port.
    case spread([ServiceTarget], SpreadChain.Frontend)

    /// The shared chain that this value needs.
    var chain: SpreadChain? {
        if case .spread(let targets, let frontend) = self {
            SpreadChain(frontend: frontend, count: targets.count)
        } else {
            nil
        }
    }

    /// The kernel elements for the key: first the one in its own map, then the endpoints by index.
    func elements(_ key: MapKey) -> [MapElement] {
        func mainElement(_ value: SetElement.Value) -> MapElement {
            MapElement(map: key.map.rawValue, element: SetElement(key: key.bytes, value: value))
        }
        switch self {
        case .member: return [mainElement(.none)]
        case .verdict(let verdict): return [mainElement(.verdict(verdict))]
        case .spread(let targets, let frontend):
            // The key's own map jumps to the shared chain. That chain picks a random index, and looks up the key plus
            // this index in a second map, which has the endpoints.
            let map = EndpointMap(key.map).rawValue
            return [mainElement(.verdict(.goto(SpreadChain(frontend: frontend, count: targets.count).name)))]
                + targets.enumerated().map { index, target in
                    let indexBytes = RuleExpression.hostOrderBytes(UInt32(index))
                    return MapElement(
                        map: map, element: SetElement(key: key.bytes + indexBytes, value: .bytes(target.bytes)))
                }
        }
    }
}

/// An element together with its set or map.
struct MapElement: Hashable {
    var map: String
    var element: SetElement
}

/// The elements that a transaction removes and adds.
struct ElementChanges {
    /// The elements by the name of their set or map. A changed element is in both `removed` and `added`.
    private(set) var removed: [String: [SetElement]] = [:]
    private(set) var added: [String: [SetElement]] = [:]

    /// Records the changes from `old` to `new` for one key. Elements are compared by index, because elements at the
    /// same index of `elements` have the same kernel key.
    mutating func add(_ key: MapKey, _ old: MapValue?, _ new: MapValue?) {
        guard old != new else { return }
        let (old, new) = (old?.elements(key) ?? [], new?.elements(key) ?? [])
        for index in 0..<max(old.count, new.count) {
            let (oldElement, newElement) = (index < old.count ? old[index] : nil, index < new.count ? new[index] : nil)
            guard oldElement != newElement else { continue }
            if let oldElement { removed[oldElement.map, default: []].append(SetElement(key: oldElement.element.key)) }
            if let newElement { added[newElement.map, default: []].append(newElement.element) }
        }
    }
}
