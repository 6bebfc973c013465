// The resources that a node offers or a pod asks for, as whole numbers. Quantities are parsed once, when an object is
// projected.

import API

/// Amounts of the resources that nodes hand out.
package struct Resources: Sendable, Hashable {
    package var milliCPU: Int64 = 0
    /// The memory in bytes.
    package var memory: Int64 = 0
    /// The ephemeral storage in bytes.
    package var ephemeralStorage: Int64 = 0
    /// How many pods a node takes; not used in requests.
    package var pods: Int64 = 0
    /// Everything else by name: huge pages, devices.
    package var extended: [String: Int64] = [:]

    package init() {}

    package init(milliCPU: Int64, memory: Int64, pods: Int64 = 0) {
        self.milliCPU = milliCPU
        self.memory = memory
        self.pods = pods
    }

    /// Each amount is rounded up to a whole number after all have been added up.
    package init(_ amounts: ResourceAmounts, pods: Int64 = 0) {
        milliCPU = amounts.milliCPU
        memory = amounts.memoryBytes
        ephemeralStorage = amounts.storageBytes
        self.pods = pods
        for (name, amount) in amounts.others { extended[name] = amount.value }
    }

    /// The resources that a node offers, from a mapping of resource names to quantities.
    package init(_ list: JSON?) {
        self.init(ResourceAmounts(list))
        pods = extended.removeValue(forKey: "pods") ?? 0
    }

    package mutating func add(_ other: Resources, times sign: Int64 = 1) {
        milliCPU &+= sign &* other.milliCPU
        memory &+= sign &* other.memory
        ephemeralStorage &+= sign &* other.ephemeralStorage
        pods &+= sign &* other.pods
        for (name, amount) in other.extended { extended[name, default: 0] &+= sign &* amount }
    }
}
