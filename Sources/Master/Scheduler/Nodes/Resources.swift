// The resources that a node offers or a pod requests, as integers. Quantities are parsed once, when an object enters
// the scheduler's cache.

import API

/// Amounts of CPU, memory and other node resources.
package struct Resources: Sendable, Hashable {
    package var milliCPU: Int64 = 0
    /// The memory in bytes.
    package var memory: Int64 = 0
    /// The ephemeral storage in bytes.
    package var ephemeralStorage: Int64 = 0
    /// The number of pods: a node's limit, or 1 in the requests of a pod.
    package var pods: Int64 = 0
    /// All other resources by name, such as huge pages and extended resources.
    package var extended: [String: Int64] = [:]

    package init() {}

    package init(milliCPU: Int64, memory: Int64, pods: Int64 = 0) {
        self.milliCPU = milliCPU
        self.memory = memory
        self.pods = pods
    }

    /// Converts exact amounts, which the caller has already summed, by rounding each up to an integer.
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

    /// Adds `other`, or subtracts it if `sign` is -1. The arithmetic wraps, so that huge requests cannot trap.
    package mutating func add(_ other: Resources, times sign: Int64 = 1) {
        milliCPU &+= sign &* other.milliCPU
        memory &+= sign &* other.memory
        ephemeralStorage &+= sign &* other.ephemeralStorage
        pods &+= sign &* other.pods
        for (name, amount) in other.extended { extended[name, default: 0] &+= sign &* amount }
    }
}
