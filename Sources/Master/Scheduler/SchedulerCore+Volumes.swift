// Applies changes of PersistentVolumeClaims, PersistentVolumes, StorageClasses and CSI objects to the scheduler's
// state.

import API

extension SchedulerCore {
    /// Records a PersistentVolumeClaim by `namespace/name`. Here and below, a nil value removes the object.
    package mutating func apply(claim key: String, _ claim: SchedulingClaim?, now: Int64) {
        store(\.claims, key, claim, now)
    }

    package mutating func apply(volume name: String, _ volume: SchedulingVolume?, now: Int64) {
        store(\.volumes, name, volume, now)
    }

    package mutating func apply(storageClass name: String, _ storageClass: SchedulingStorageClass?, now: Int64) {
        store(\.classes, name, storageClass, now)
    }

    /// Records the attachment limits from a node's CSINode; nil removes them.
    package mutating func apply(limits node: String, _ limits: AttachLimits?, now: Int64) {
        store(\.limits, node, limits, now)
    }

    /// Records a CSIStorageCapacity; nil removes it.
    package mutating func apply(capacity key: String, _ capacity: SchedulingStorageCapacity?, now: Int64) {
        store(\.capacities, key, capacity, now)
    }

    /// Records a CSIDriver's `spec.storageCapacity`; nil removes the driver.
    package mutating func apply(driver name: String, reportsCapacity: Bool?, now: Int64) {
        store(\.driverReportsCapacity, name, reportsCapacity, now)
    }

    /// Ends the hold on the volumes of a decision. The volumes that the binding has reserved name their claims.
    package mutating func release(_ choices: [VolumeChoice], now: Int64) {
        for name in choices.compactMap(\.volume) { store(\.heldVolumes, name, nil, now) }
    }

    /// Sets or removes an entry in one of the storage tables. If it changed, retries the unschedulable pods that have
    /// claims.
    private mutating func store<Value: Equatable>(
        _ table: WritableKeyPath<StorageInventory, [String: Value]>, _ key: String, _ value: Value?, _ now: Int64
    ) {
        guard snapshot.storage[keyPath: table][key] != value else { return }
        snapshot.storage[keyPath: table][key] = value
        requeuePods(.storage, now: now)
    }
}
