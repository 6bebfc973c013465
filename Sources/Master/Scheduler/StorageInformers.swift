// The scheduler's informers for PersistentVolumeClaims, PersistentVolumes, StorageClasses and CSI objects.

import API

struct StorageInformers: Sendable {
    private let claims: Informer<SchedulingClaim>
    private let volumes: Informer<SchedulingVolume>
    private let classes: Informer<SchedulingStorageClass>
    private let limits: Informer<AttachLimits>
    private let capacities: Informer<SchedulingStorageCapacity>
    /// For each CSIDriver, whether it reports its storage capacity.
    private let drivers: Informer<Bool>

    init(_ client: any ObjectClient) {
        claims = Informer(client, InformerScope(.persistentVolumeClaims)) { SchedulingClaim($0) }
        volumes = Informer(client, InformerScope(.persistentVolumes)) { SchedulingVolume($0) }
        classes = Informer(client, InformerScope(.storageClasses)) { SchedulingStorageClass($0) }
        limits = Informer(client, InformerScope(.csiNodes)) { AttachLimits($0) }
        capacities = Informer(client, InformerScope(.csiStorageCapacities)) { SchedulingStorageCapacity($0) }
        drivers = Informer(client, InformerScope(.csiDrivers)) { $0["spec", "storageCapacity"]?.bool ?? false }
    }

    var caches: [(resource: GroupVersionResource, copy: any InformerCache)] {
        [
            (.persistentVolumeClaims, claims), (.persistentVolumes, volumes), (.storageClasses, classes),
            (.csiNodes, limits), (.csiStorageCapacities, capacities), (.csiDrivers, drivers)
        ]
    }

    func start() {
        claims.start()
        volumes.start()
        classes.start()
        limits.start()
        capacities.start()
        drivers.start()
    }

    func stop() {
        claims.stop()
        volumes.stop()
        classes.stop()
        limits.stop()
        capacities.stop()
        drivers.stop()
    }

    /// Forwards the informers' changes to the scheduler. `updateCore` runs its argument with exclusive access to the
    /// core.
    func connect(
        now: @escaping @Sendable () -> Int64, _ updateCore: @escaping @Sendable ((inout SchedulerCore) -> Void) -> Void
    ) {
        // `change.value` is nil after a deletion.
        claims.onChange { change in updateCore { $0.apply(claim: change.key, change.value, now: now()) } }
        volumes.onChange { change in updateCore { $0.apply(volume: change.key, change.value, now: now()) } }
        classes.onChange { change in updateCore { $0.apply(storageClass: change.key, change.value, now: now()) } }
        limits.onChange { change in updateCore { $0.apply(limits: change.key, change.value, now: now()) } }
        capacities.onChange { change in updateCore { $0.apply(capacity: change.key, change.value, now: now()) } }
        drivers.onChange { change in
            updateCore { $0.apply(driver: change.key, reportsCapacity: change.value, now: now()) }
        }
    }
}
