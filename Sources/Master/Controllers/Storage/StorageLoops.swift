// The controller loops for PersistentVolumes and their claims, and the object changes that enqueue their keys.

import API

/// The loops for binding claims, reclaiming volumes, removing protection finalizers and creating ephemeral claims.
struct StorageLoops: ControllerArea {
    private let caches: Caches
    private var storage: StorageCaches { caches.storage }
    private let claims: Loop
    private let volumes: Loop
    private let protection: Loop
    private let ephemeral: Loop

    init(_ setup: ControllerSetup) {
        let caches = setup.caches
        self.caches = caches
        let storage = caches.storage
        claims = Loop("persistentvolume-controller", setup, seed: { storage.claims.keys }) { key, leader in
            guard let claim = storage.claims.get(key) else { return ReconcileResult() }
            return await leader.perform(ClaimPlan.changes(Self.inputs(claim, caches)))
        }
        volumes = Loop("persistentvolume-controller", setup, seed: { storage.volumes.keys }) { key, leader in
            guard let volume = storage.volumes.get(key) else { return ReconcileResult() }
            let claim: JSON?
            let node: JSON?
            do throws(StatusError) {
                claim = try await Self.claim(of: volume, caches, leader)
                node = try await Self.node(of: volume, leader)
            } catch { return ReconcileResult.retryInOneSecond }
            return await leader.perform(VolumePlan.changes(volume, claim: claim, node: node, now: leader.now()))
        }
        protection = Loop("storage-protection-controller", setup, seed: { Self.protectionKeys(storage) }) {
            key, leader in
            await Self.syncProtection(key, caches, leader)
        }
        ephemeral = Loop("ephemeral-volume-controller", setup, seed: { Self.keysOfPodsWithEphemeralVolumes(caches) }) {
            key, leader in
            await Self.makeClaims(key, caches, leader)
        }
    }

    private static func inputs(_ claim: JSON, _ caches: Caches) -> ClaimInputs {
        let storage = caches.storage
        let className = claim.storageClassName
        let selectedNode = claim.annotations[LocalStorage.selectedNode].flatMap { caches.nodes.get($0) }
        return ClaimInputs(
            claim: claim, namedVolume: claim["spec", "volumeName"]?.string.flatMap { storage.volumes.get($0) },
            reservedVolumes: storage.volumes.values("claim:\(claim.namespace)/\(claim.name)"),
            candidates: storage.volumes.values("free:\(className)"), storageClass: storage.classes.get(className),
            defaultClass: storage.defaultClass, node: selectedNode,
            nodes: { caches.nodes.all { $0.conditions["Ready"]?.status == "True" && !$0.unschedulable } })
    }

    /// Returns the claim that the volume is bound to, or nil if there is none. A claim that is not in the cache is read
    /// from the API server, because it may be new.
    private static func claim(
        of volume: JSON, _ caches: Caches, _ leader: ActingLeader
    ) async throws(StatusError) -> JSON? {
        guard let reference = volume["spec", "claimRef"], let uid = reference["uid"]?.string, !uid.isEmpty else {
            return nil
        }
        let namespace = reference["namespace"]?.string ?? ""
        let name = reference["name"]?.string ?? ""
        if let cachedClaim = caches.storage.claims.get("\(namespace)/\(name)"), cachedClaim.uid == uid {
            return cachedClaim
        }
        return try await leader.client.find(.persistentVolumeClaims, namespace: namespace, name: name)
    }

    /// The Node that has the volume's directory; nil if the volume is not such a directory or the Node is gone.
    private static func node(of volume: JSON, _ leader: ActingLeader) async throws(StatusError) -> JSON? {
        guard let name = volume.annotations[LocalStorage.node] else { return nil }
        return try await leader.client.find(.nodes, namespace: nil, name: name)
    }
}

// Protection and ephemeral claims.
extension StorageLoops {
    /// The keys of the protection loop have the forms `claim:NAMESPACE/NAME`, `volume:NAME` and `class:NAME`.
    /// The class is a VolumeAttributesClass.
    private static func protectionKeys(_ storage: StorageCaches) -> [String] {
        storage.claims.all.filter(\.isBeingDeleted).map { "claim:\($0.key)" }
            + storage.volumes.all.filter(\.isBeingDeleted).map { "volume:\($0.name)" }
            + storage.attributesClasses.all.filter(\.isBeingDeleted).map { "class:\($0.name)" }
    }

    private static func syncProtection(_ key: String, _ caches: Caches, _ leader: ActingLeader) async -> ReconcileResult
    {
        let parts = key.split(separator: ":", maxSplits: 1).map(String.init)
        let storage = caches.storage
        let name = parts.last ?? ""
        switch parts.first {
        case "claim":
            // Plan with the cached pods first. An empty plan means that the finalizer stays.
            guard let claim = storage.claims.get(name), claim.isBeingDeleted,
                ProtectionPlan.claim(claim, pods: caches.pods.values("claim:\(name)")) != []
            else { return ReconcileResult() }
            // The cache may lack a pod that was created just before the claim's deletion.
            await caches.gates.catchUp()
            return await leader.perform(ProtectionPlan.claim(claim, pods: caches.pods.values("claim:\(name)")))
        case "volume":
            guard let volume = storage.volumes.get(name), volume.isBeingDeleted else { return ReconcileResult() }
            do throws(StatusError) {
                return await leader.perform(ProtectionPlan.volume(volume, node: try await node(of: volume, leader)))
            } catch { return ReconcileResult.retryInOneSecond }
        default:
            guard let attributesClass = storage.attributesClasses.get(name), attributesClass.isBeingDeleted else {
                return ReconcileResult()
            }
            let changes = ProtectionPlan.attributesClass(
                attributesClass, volumes: storage.volumes.all, claims: storage.claims.all)
            return await leader.perform(changes)
        }
    }

    private static func keysOfPodsWithEphemeralVolumes(_ caches: Caches) -> [String] {
        caches.pods.all(.hasEphemeralVolumes).filter(\.isActive).map(\.key)
    }

    private static func makeClaims(_ key: String, _ caches: Caches, _ leader: ActingLeader) async -> ReconcileResult {
        guard let cachedPod = caches.pods.get(key), !cachedPod.claims.ephemeral.isEmpty else {
            return ReconcileResult()
        }
        let cache = caches.storage.claims
        var existing: [String: JSON] = [:]
        for name in cachedPod.claims.ephemeral { existing[name] = cache.get("\(cachedPod.namespace)/\(name)") }
        do throws(StatusError) {
            let pod = try await leader.client.get(.pods, namespace: cachedPod.namespace, name: cachedPod.name)
            guard pod.uid == cachedPod.uid else { return ReconcileResult() }
            return await leader.perform(EphemeralClaimPlan.changes(pod, existing: existing))
        } catch { return error.isNotFound ? ReconcileResult() : ReconcileResult.retryInOneSecond }
    }
}

// Handlers that enqueue keys when objects change.
extension StorageLoops {
    func registerHandlers() {
        storage.claims.onChange { [self] key, old, new in
            claims.enqueue(key)
            for claim in [old, new].compactMap({ $0 }) {
                if let name = claim["spec", "volumeName"]?.string, !name.isEmpty { volumes.enqueue(name) }
            }
            for volume in storage.volumes.values("claim:\(key)") { volumes.enqueue(volume.name) }
            if new?.isBeingDeleted == true { protection.enqueue("claim:\(key)") }
            enqueueReleasedClasses(old, new)
            guard new == nil else { return }
            for pod in caches.pods.values("claim:\(key)") where pod.isActive && !pod.claims.ephemeral.isEmpty {
                ephemeral.enqueue(pod.key)
            }
        }
        storage.volumes.onChange { [self] key, old, new in
            volumes.enqueue(key)
            for reference in [old, new].compactMap({ $0?["spec", "claimRef"] }) {
                claims.enqueue("\(reference["namespace"]?.string ?? "")/\(reference["name"]?.string ?? "")")
            }
            if let new, new["spec", "claimRef"] == nil { enqueueUnboundClaims(new.storageClassName) }
            if new?.isBeingDeleted == true { protection.enqueue("volume:\(key)") }
            enqueueReleasedClasses(old, new)
        }
        caches.nodes.onChange { [self] key, old, new in
            guard old?.reportsVolumes != new?.reportsVolumes else { return }
            for volume in storage.volumes.values("node:\(key)") { volumes.enqueue(volume.name) }
        }
        storage.classes.onChange { [self] key, _, new in
            guard let new else { return }
            enqueueUnboundClaims(key)
            // Claims without a class are indexed under "", and may now get the default class.
            if new.isDefaultStorageClass { enqueueUnboundClaims("") }
        }
        storage.attributesClasses.onChange { [protection] key, _, new in
            if new?.isBeingDeleted == true { protection.enqueue("class:\(key)") }
        }
        caches.pods.onChange { [self] key, old, new in
            guard let pod = new ?? old, !pod.claims.all.isEmpty else { return }
            if new != nil && !pod.claims.ephemeral.isEmpty { ephemeral.enqueue(key) }
            for name in pod.claims.all where storage.claims.get("\(pod.namespace)/\(name)")?.isBeingDeleted == true {
                protection.enqueue("claim:\(pod.namespace)/\(name)")
            }
        }
    }

    /// Enqueues the VolumeAttributesClasses that a volume or claim no longer uses.
    private func enqueueReleasedClasses(_ old: JSON?, _ new: JSON?) {
        guard let old else { return }
        let kept = new.map(ProtectionPlan.attributesClassNames) ?? []
        for name in ProtectionPlan.attributesClassNames(old) where !kept.contains(name) {
            protection.enqueue("class:\(name)")
        }
    }

    /// Enqueues the unbound claims of a class.
    private func enqueueUnboundClaims(_ className: String) {
        for claim in storage.claims.values("unbound:\(className)") { claims.enqueue(claim.key) }
    }
}
