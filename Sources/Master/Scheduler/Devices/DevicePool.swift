// A device pool: the ResourceSlices of its newest generation. It is validated once, whenever one of them changes.

import API

/// Identifies a pool, whose name is unique within its driver.
package struct PoolID: Sendable, Hashable, Comparable {
    package var driver: String
    package var pool: String

    package static func < (left: PoolID, right: PoolID) -> Bool {
        (left.driver, left.pool) < (right.driver, right.pool)
    }

    var text: String { "\(driver)/\(pool)" }
}

final class DevicePool: Sendable {
    enum Health: Sendable {
        /// All slices of the newest generation are present and consistent.
        case healthy
        /// The number of slices differs from `resourceSliceCount`, usually because the driver is still publishing them.
        case incomplete
        /// A device or counter set has a duplicate name, or a device uses an unknown counter.
        case invalid
    }

    let id: PoolID
    let health: Health
    /// The slices, sorted by name. Devices are tried in this order, so that a driver can prefer some.
    let slices: [DeviceSlice]
    /// The shared counters, by counter set and counter name.
    let counters: [String: [String: Quantity]]
    /// Whether any device has binding conditions, which delay the pod's binding. Such pools are tried last.
    let hasBindingConditions: Bool

    /// `slices` are all slices of the pool, of any generation.
    init(_ id: PoolID, _ slices: [DeviceSlice]) {
        self.id = id
        let newest = slices.map(\.generation).max() ?? 0
        let current = slices.filter { $0.generation == newest }.sorted { $0.name < $1.name }
        self.slices = current
        var sets: [String: [String: Quantity]] = [:]
        var isValid = true
        // Collect the counter sets. `updateValue` returns an old value only if a name occurs twice.
        for (name, counters) in current.flatMap(\.counters) where sets.updateValue(counters, forKey: name) != nil {
            isValid = false
        }
        counters = sets
        let devices = current.flatMap(\.devices)
        hasBindingConditions = devices.contains { $0.bindingConditions != nil }
        isValid = isValid && Set(devices.map(\.id.device)).count == devices.count
        let consumedCounters = devices.flatMap(\.consumedCounters)
        isValid =
            isValid && consumedCounters.allSatisfy { use in use.amounts.keys.allSatisfy { sets[use.set]?[$0] != nil } }
        let isComplete = current.allSatisfy { $0.resourceSliceCount == Int64(current.count) }
        health = !isComplete ? .incomplete : (isValid ? .healthy : .invalid)
    }

    /// The pool's devices that are accessible from a node.
    func devices(from node: SchedulingNode) -> [SchedulingDevice] {
        slices.filter { $0.nodeSelection.accepts(node) }.flatMap { slice -> [SchedulingDevice] in
            // With `perDeviceNodeSelection` the slice accepts every node, and each device decides for itself.
            guard case .perDevice = slice.nodeSelection else { return slice.devices }
            return slice.devices.filter { $0.nodeSelection.accepts(node) }
        }
    }
}
