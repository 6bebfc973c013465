// The scheduler's informers for ResourceClaims, DeviceClasses and ResourceSlices.

import API

struct DeviceInformers: Sendable {
    private let claims: Informer<DeviceClaim>
    private let classes: Informer<SchedulingDeviceClass>
    private let slices: Informer<DeviceSlice>

    init(_ client: any ObjectClient) {
        claims = Informer(client, InformerScope(.resourceClaims)) { DeviceClaim($0) }
        classes = Informer(client, InformerScope(.deviceClasses)) { SchedulingDeviceClass($0) }
        slices = Informer(client, InformerScope(.resourceSlices)) { DeviceSlice($0) }
    }

    var caches: [(resource: GroupVersionResource, copy: any InformerCache)] {
        [(.resourceClaims, claims), (.deviceClasses, classes), (.resourceSlices, slices)]
    }

    func start() {
        classes.start()
        slices.start()
        claims.start()
    }

    func stop() {
        claims.stop()
        classes.stop()
        slices.stop()
    }

    /// Forwards the informers' changes to the scheduler. `updateCore` runs its argument with exclusive access to the
    /// core.
    func connect(
        now: @escaping @Sendable () -> Int64, _ updateCore: @escaping @Sendable ((inout SchedulerCore) -> Void) -> Void
    ) {
        claims.onChange { change in
            updateCore { core in
                switch change {
                case .added(_, let claim), .updated(_, _, let claim): core.apply(deviceClaim: claim, now: now())
                case .deleted(let key, let claim): core.removeDeviceClaim(key, uid: claim.uid, now: now())
                }
            }
        }
        // `change.value` is nil after a deletion.
        classes.onChange { change in updateCore { $0.apply(deviceClass: change.key, change.value, now: now()) } }
        slices.onChange { change in updateCore { $0.apply(slice: change.key, change.value, now: now()) } }
    }
}
