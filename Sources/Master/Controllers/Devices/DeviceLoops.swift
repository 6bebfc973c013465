// The ResourceClaim controller: creates claims from templates for pods, and releases claims after pods finish. The
// scheduler does the allocation.

import API

struct DeviceLoops: ControllerArea {
    private let caches: Caches
    /// Creates and reserves the claims of a pod. Its queue keys are pods.
    private let pods: Loop
    /// Releases a claim that its pods no longer need. Its queue keys are claims.
    private let claims: Loop

    init(_ setup: ControllerSetup) {
        let caches = setup.caches
        self.caches = caches
        pods = Loop("resource_claim", setup, seed: { Self.keysOfPodsWithClaims(caches) }) { key, leader in
            guard let pod = caches.pods.get(key), !pod.deviceClaims.isEmpty else { return ReconcileResult() }
            func lookUp(_ cache: IndexedCache<JSON>, _ names: [String?]) -> [String: JSON] {
                let pairs = names.compactMap { $0 }.compactMap { name in
                    cache.get("\(pod.namespace)/\(name)").map { (name, $0) }
                }
                return Dictionary(pairs, uniquingKeysWith: { $1 })
            }
            let entries = pod.deviceClaims.entries
            return await leader.perform(
                DeviceClaimPlan.changes(
                    pod, known: lookUp(caches.devices.claims, entries.map(\.claim)),
                    own: caches.devices.claims.values("owner:\(pod.uid)"),
                    templates: lookUp(caches.devices.templates, entries.map(\.template))))
        }
        claims = Loop("resource_claim", setup, seed: { caches.devices.claims.keys }) { key, leader in
            guard let claim = caches.devices.claims.get(key) else { return ReconcileResult() }
            var names = (claim["status", "reservedFor"]?.elements ?? []).compactMap { $0["name"]?.string }
            names += [claim.controllerReference?["name"]?.string].compactMap { $0 }
            let pairs = names.compactMap { name in caches.pods.get("\(claim.namespace)/\(name)").map { (name, $0) } }
            let pods = Dictionary(pairs, uniquingKeysWith: { $1 })
            return await leader.perform(DeviceReleasePlan.changes(claim, pods: pods))
        }
    }

    private static func keysOfPodsWithClaims(_ caches: Caches) -> [String] {
        caches.pods.all(.hasDeviceClaims).filter(\.isActive).map(\.key)
    }

    func registerHandlers() {
        caches.pods.onChange { [self] key, old, new in
            guard let pod = new ?? old, !pod.deviceClaims.isEmpty else { return }
            if new?.isActive == true { pods.enqueue(key) } else { enqueueClaims(pod) }
        }
        caches.devices.claims.onChange { [self] key, old, new in
            if new != nil { claims.enqueue(key) }
            // Pods are indexed by the claims (`devices:`) and templates (`devicetemplate:`) that they name.
            for pod in caches.pods.values("devices:\(key)") { pods.enqueue(pod.key) }
            if let claim = new ?? old, let owner = claim.controllerReference, owner["kind"] == "Pod" {
                pods.enqueue("\(claim.namespace)/\(owner["name"]?.string ?? "")")
            }
        }
        caches.devices.templates.onChange { [self] key, _, new in
            guard new != nil else { return }
            for pod in caches.pods.values("devicetemplate:\(key)") { pods.enqueue(pod.key) }
        }
    }

    private func enqueueClaims(_ pod: PodView) {
        for name in pod.deviceClaims.entries.compactMap(\.claim) { claims.enqueue("\(pod.namespace)/\(name)") }
        for claim in caches.devices.claims.values("owner:\(pod.uid)") { claims.enqueue(claim.key) }
    }
}
