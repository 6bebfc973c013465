// Resource amounts by name, as in `requests` and `limits`, for adding and comparing. CPU, memory and ephemeral storage
// are stored in fields, so that the scheduler can sum thousands of pods without dictionaries. Pure.

package struct ResourceAmounts: Sendable, Hashable {
    /// The CPU amount. Like the next two fields, it is nil if the list does not name the resource.
    package var cpu: Quantity?
    package var memory: Quantity?
    /// `ephemeral-storage`.
    package var storage: Quantity?
    /// All other resources by name, such as huge pages and extended resources.
    package private(set) var others: [String: Quantity] = [:]

    package init() {}

    /// Parses a map from resource names to quantities. An invalid quantity is skipped: the API server has validated the
    /// list, and neither the scheduler nor the kubelet may fail on it.
    package init(_ list: JSON?) {
        guard let object = list?.object else { return }
        for member in object { self[member.key] = Quantity(member.value) }
    }

    package subscript(name: String) -> Quantity? {
        get {
            switch name {
            case "cpu": cpu
            case "memory": memory
            case "ephemeral-storage": storage
            default: others[name]
            }
        }
        set {
            switch name {
            case "cpu": cpu = newValue
            case "memory": memory = newValue
            case "ephemeral-storage": storage = newValue
            default: others[name] = newValue
            }
        }
    }

    package var byName: [String: Quantity] {
        var all = others
        for name in ["cpu", "memory", "ephemeral-storage"] { all[name] = self[name] }
        return all
    }

    package mutating func add(_ addend: ResourceAmounts) { merge(addend) { $0 + $1 } }

    /// Raises each amount to that in `other`, if that is greater.
    package mutating func raise(to other: ResourceAmounts) { merge(other) { $0 < $1 ? $1 : $0 } }

    private mutating func merge(_ other: ResourceAmounts, _ combine: (Quantity, Quantity) -> Quantity) {
        func combined(_ left: Quantity?, _ right: Quantity?) -> Quantity? {
            guard let left, let right else { return left ?? right }
            return combine(left, right)
        }
        cpu = combined(cpu, other.cpu)
        memory = combined(memory, other.memory)
        storage = combined(storage, other.storage)
        if !other.others.isEmpty { others.merge(other.others, uniquingKeysWith: combine) }
    }
}

/// The amounts as integers, rounded up. A missing or negative amount is 0.
extension ResourceAmounts {
    package var milliCPU: Int64 { max(0, cpu?.milliValue ?? 0) }
    package var memoryBytes: Int64 { max(0, memory?.value ?? 0) }
    package var storageBytes: Int64 { max(0, storage?.value ?? 0) }
}
