// Applies changes of PersistentVolumeClaims, PersistentVolumes, StorageClasses and CSI objects to the scheduler's
// state.

import API

extension SchedulerCore {
    package mutating func apply(claim key: String, _ claim: SchedulingClaim?, now: Int64) {
        change(\.claims, key, claim, now)
    }

    package mutating func apply(volume name: String, _ volume: SchedulingVolume?, now: Int64) {
        change(\.volumes, name, volume, now)
    }

    package mutating func apply(storageClass name: String, _ found: SchedulingStorageClass?, now: Int64) {
        change(\.classes, name, found, now)
    }

    /// Records the attachment limits from a node's CSINode; nil removes them.
    package mutating func apply(limits node: String, _ limits: AttachLimits?, now: Int64) {
        change(\.limits, node, limits, now)
    }

    /// Records a CSIStorageCapacity; nil removes it.
    package mutating func apply(room key: String, _ room: VolumeRoom?, now: Int64) { change(\.rooms, key, room, now) }

    /// Records a CSIDriver's `spec.storageCapacity`; nil removes the driver.
    package mutating func apply(driver name: String, tellsRoom: Bool?, now: Int64) {
        change(\.drivers, name, tellsRoom, now)
    }

    private mutating func change<View: Equatable>(
        _ views: WritableKeyPath<VolumeBook, [String: View]>, _ key: String, _ view: View?, _ now: Int64
    ) {
        guard snapshot.book[keyPath: views][key] != view else { return }
        snapshot.book[keyPath: views][key] = view
        wake(.storage, now: now)
    }
}
