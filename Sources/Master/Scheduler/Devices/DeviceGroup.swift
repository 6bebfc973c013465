// The bookkeeping of a device search: the attribute values that constraints compare, and the shared counters that
// devices consume. No I/O.

import API

/// The state of one constraint during the search: the attribute values of the devices chosen for it so far.
struct DeviceGroup: Sendable {
    let constraint: DeviceConstraint
    private var values: [JSON] = []

    init(constraint: DeviceConstraint) { self.constraint = constraint }

    func accepts(_ device: SchedulingDevice, _ request: String) -> Bool {
        guard constraint.concerns(request) else { return true }
        guard let value = device.attribute(constraint.attribute) else { return false }
        return constraint.isDistinct ? !values.contains(value) : values.first.map { $0 == value } ?? true
    }

    mutating func add(_ device: SchedulingDevice, _ request: String) {
        if constraint.concerns(request), let value = device.attribute(constraint.attribute) { values.append(value) }
    }

    /// Undoes the last `add`.
    mutating func remove(_ device: SchedulingDevice, _ request: String) {
        if constraint.concerns(request), !values.isEmpty { values.removeLast() }
    }
}

/// The amounts that remain of each pool's shared counters. A pool is added when one of its devices is first tried.
struct CounterBook: Sendable {
    /// The remaining amounts by pool, counter set and counter name.
    private var left: [PoolID: [String: [String: Quantity]]] = [:]

    /// Subtracts the device's consumption from the counters. Returns false, and subtracts nothing, if a counter is too
    /// low. `book` says which devices were already allocated before the search.
    mutating func take(_ device: SchedulingDevice, of pool: DevicePool, _ book: DeviceBook) -> Bool {
        let known = left[pool.id] ?? Self.free(pool, book)
        left[pool.id] = known
        var rest = known
        for use in device.uses {
            for (name, amount) in use.amounts {
                let have = rest[use.set]?[name] ?? .zero
                guard have >= amount else { return false }
                rest[use.set]?[name] = have - amount
            }
        }
        left[pool.id] = rest
        return true
    }

    /// Undoes `take`: adds the device's consumption back to the counters.
    mutating func giveBack(_ device: SchedulingDevice) {
        for use in device.uses {
            for (name, amount) in use.amounts {
                let have = left[device.id.poolID]?[use.set]?[name] ?? .zero
                left[device.id.poolID]?[use.set]?[name] = have + amount
            }
        }
    }

    private static func free(_ pool: DevicePool, _ book: DeviceBook) -> [String: [String: Quantity]] {
        var free = pool.counters
        for device in pool.slices.flatMap(\.devices) where !device.uses.isEmpty && book.isUsed(device.id) {
            for use in device.uses {
                for (name, amount) in use.amounts {
                    if let have = free[use.set]?[name] { free[use.set]?[name] = have - amount }
                }
            }
        }
        return free
    }
}
