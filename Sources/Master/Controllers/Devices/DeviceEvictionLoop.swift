// The controller that evicts pods from tainted devices. Its queue keys are ResourceClaims.

import API

struct DeviceEvictionLoop: ControllerArea {
    private let caches: Caches
    private let loop: Loop

    init(_ setup: ControllerSetup) {
        let (caches, devices) = (setup.caches, setup.caches.devices)
        self.caches = caches
        loop = Loop("device-taint-eviction-controller", setup, seed: { devices.claims.keys }) { key, leader in
            guard let claim = devices.claims.get(key) else { return ReconcileResult() }
            let pods: [PodView] = caches.pods.values("devices:\(key)")
            return await leader.perform(
                apart: DeviceEvictionPlan.changes(claim, pods: pods, now: leader.now()) { devices.slices.values($0) })
        }
    }

    func registerHandlers() {
        caches.devices.claims.onChange { [loop] key, _, new in if new != nil { loop.enqueue(key) } }
        caches.devices.slices.onChange { [caches, loop] _, old, new in
            guard old != new, let slice = new ?? old else { return }
            for claim in caches.devices.claims.values("pool:\(slice.pool)") { loop.enqueue(claim.key) }
        }
        caches.pods.onChange { [loop] _, old, new in
            guard let new, old?.nodeName != new.nodeName || old?.deviceClaims != new.deviceClaims else { return }
            for name in new.deviceClaims.entries.compactMap(\.claim) { loop.enqueue("\(new.namespace)/\(name)") }
        }
    }
}
