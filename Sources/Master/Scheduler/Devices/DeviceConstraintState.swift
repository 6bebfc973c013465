// The bookkeeping of a device search: the attribute values that constraints compare, and the shared counters that
// devices consume. No I/O.

import API

/// The state of one constraint during the search: the attribute values of the devices chosen for it so far.
struct DeviceConstraintState: Sendable {
    let constraint: DeviceConstraint
    private var values: [JSON] = []

    init(constraint: DeviceConstraint) { self.constraint = constraint }

    /// Whether choosing the device keeps the constraint satisfied. `request` is the name of the request that the device
    /// is for: `request` or `request/alternative`.
    func accepts(_ device: SchedulingDevice, _ request: String) -> Bool {
        guard constraint.applies(request) else { return true }
        guard let value = device.attribute(constraint.attribute) else { return false }
        // `distinctAttribute` needs a new value, and `matchAttribute` the same value as the earlier devices.
        return constraint.isDistinct ? !values.contains(value) : values.first.map { $0 == value } ?? true
    }

    mutating func add(_ device: SchedulingDevice, _ request: String) {
        if constraint.applies(request), let value = device.attribute(constraint.attribute) { values.append(value) }
    }

    /// Undoes the last `add`.
    mutating func remove(_ device: SchedulingDevice, _ request: String) {
        if constraint.applies(request), !values.isEmpty { values.removeLast() }
    }
}

/// The amounts that remain of each pool's shared counters. A pool is added when one of its devices is first tried.
struct RemainingCounters: Sendable {
    /// The remaining amounts by pool, counter set and counter name.
    private var remaining: [PoolID: [String: [String: Quantity]]] = [:]

    /// Subtracts the device's consumption from the counters. Returns false, and subtracts nothing, if a counter is too
    /// low. `inventory` says which devices were already allocated before the search.
    mutating func consume(_ device: SchedulingDevice, of pool: DevicePool, _ inventory: DeviceInventory) -> Bool {
        let before = remaining[pool.id] ?? Self.unusedCounters(pool, inventory)
        remaining[pool.id] = before
        var after = before
        for use in device.consumedCounters {
            for (name, amount) in use.amounts {
                let available = after[use.set]?[name] ?? .zero
                guard available >= amount else { return false }
                after[use.set]?[name] = available - amount
            }
        }
        remaining[pool.id] = after
        return true
    }

    /// Undoes `consume`: adds the device's consumption back to the counters.
    mutating func release(_ device: SchedulingDevice) {
        for use in device.consumedCounters {
            for (name, amount) in use.amounts {
                let available = remaining[device.id.poolID]?[use.set]?[name] ?? .zero
                remaining[device.id.poolID]?[use.set]?[name] = available + amount
            }
        }
    }

    /// The pool's counters, minus the consumption of the devices that were allocated before the search.
    private static func unusedCounters(_ pool: DevicePool, _ inventory: DeviceInventory) -> [String: [String: Quantity]]
    {
        var free = pool.counters
        for device in pool.slices.flatMap(\.devices)
        where !device.consumedCounters.isEmpty && inventory.isUsed(device.id) {
            for use in device.consumedCounters {
                for (name, amount) in use.amounts {
                    if let available = free[use.set]?[name] { free[use.set]?[name] = available - amount }
                }
            }
        }
        return free
    }
}
