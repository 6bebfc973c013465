// Applies changes of ResourceSlices, DeviceClasses and ResourceClaims to the scheduler's state.

import API

extension SchedulerCore {
    /// Records a claim from the informer, or from the response to the scheduler's own write, which may arrive first.
    package mutating func apply(deviceClaim claim: DeviceClaim, now: Int64) {
        let old = snapshot.devices.claims[claim.key]
        // `set` returns false if a newer revision is already known.
        guard snapshot.devices.set(claim) else { return }
        let releasesDevices = old?.allocation != nil && claim.allocation == nil
        // With `claim: nil` all pods with claims are retried, because devices may be free. A key retries only the pods
        // that use this claim.
        requeuePods(.devices(claim: releasesDevices ? nil : claim.key), now: now)
    }

    package mutating func removeDeviceClaim(_ key: String, uid: String, now: Int64) {
        guard let old = snapshot.devices.remove(key, uid: uid) else { return }
        requeuePods(.devices(claim: old.allocation == nil ? key : nil), now: now)
    }

    /// Records a DeviceClass; nil removes it.
    package mutating func apply(deviceClass name: String, _ deviceClass: SchedulingDeviceClass?, now: Int64) {
        guard snapshot.devices.classes[name] != deviceClass else { return }
        snapshot.devices.classes[name] = deviceClass
        requeuePods(.devices(claim: nil), now: now)
    }

    /// Records a ResourceSlice; nil removes it.
    package mutating func apply(slice name: String, _ slice: DeviceSlice?, now: Int64) {
        if snapshot.devices.set(slice: name, slice) { requeuePods(.devices(claim: nil), now: now) }
    }

    /// Releases the devices that were held for a pod, once its claims have been written or the writes have failed. From
    /// then on, only the claims' stored allocations count.
    package mutating func releaseDevices(of pod: SchedulingPod, now: Int64) {
        if snapshot.devices.release(podUID: pod.uid) { requeuePods(.devices(claim: nil), now: now) }
    }
}
