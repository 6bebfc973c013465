// The bookkeeping of a device search: the attribute values that constraints compare, and the shared counters that
// devices consume. No I/O.

import API

/// A constraint and the values of the devices chosen so far.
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

/// Counters of pools that are left; filled when a device first needs them.
struct CounterBook: Sendable {
    private var left: [PoolID: [String: [String: Quantity]]] = [:]

    /// False when a counter does not suffice; nothing is taken then.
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
