// The controller loops for PersistentVolumes and their claims, and the object changes that enqueue their keys.

import API

/// The loops for binding claims, reclaiming volumes, removing protection finalizers and creating ephemeral claims.
struct StorageLoops: ControllerArea {
    private let caches: Caches
    private var shelves: StorageCaches { caches.storage }
    private let claims: Loop
    private let volumes: Loop
    private let protection: Loop
    private let ephemeral: Loop

    init(_ setup: ControllerSetup) {
        let caches = setup.caches
        self.caches = caches
        let shelves = caches.storage
        claims = Loop("persistentvolume-controller", setup, seed: { shelves.claims.keys }) { key, leader in
            guard let claim = shelves.claims.get(key) else { return Performed() }
            return await leader.perform(ClaimPlan.changes(Self.world(claim, caches)))
        }
        volumes = Loop("persistentvolume-controller", setup, seed: { shelves.volumes.keys }) { key, leader in
            guard let volume = shelves.volumes.get(key) else { return Performed() }
            let claim: JSON?
            let node: JSON?
            do throws(StatusError) {
                claim = try await Self.claim(of: volume, caches, leader)
                node = try await Self.node(of: volume, leader)
            } catch { return Performed(again: 1000) }
            return await leader.perform(VolumePlan.changes(volume, claim: claim, node: node))
        }
        protection = Loop("storage-protection-controller", setup, seed: { Self.protected(shelves) }) { key, leader in
            await Self.protect(key, caches, leader)
        }
        ephemeral = Loop("ephemeral-volume-controller", setup, seed: { Self.pods(caches) }) { key, leader in
            await Self.makeClaims(key, caches, leader)
        }
    }

    private static func world(_ claim: JSON, _ caches: Caches) -> ClaimWorld {
        let shelves = caches.storage
        let className = claim.storageClassName
        let chosen = claim.annotations[LocalStorage.selectedNode].flatMap { caches.nodes.get($0) }
        let open = caches.nodes.all.filter { $0.conditions["Ready"]?.status == "True" && !$0.unschedulable }
        return ClaimWorld(
            claim: claim, named: claim["spec", "volumeName"]?.string.flatMap { shelves.volumes.get($0) },
            reserved: shelves.volumes.values("claim:\(claim.namespace)/\(claim.name)"),
            candidates: shelves.volumes.values("class:\(className)"), storageClass: shelves.classes.get(className),
            defaultClass: shelves.defaultClass, node: chosen, nodes: open)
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
        if let known = caches.storage.claims.get("\(namespace)/\(name)"), known.uid == uid { return known }
        do throws(StatusError) {
            return try await leader.client.get(.persistentVolumeClaims, namespace: namespace, name: name)
        } catch {
            if error.isNotFound { return nil }
            throw error
        }
    }

    private static func node(of volume: JSON, _ leader: ActingLeader) async throws(StatusError) -> JSON? {
        guard let name = volume.annotations[LocalStorage.node] else { return nil }
        do throws(StatusError) { return try await leader.client.get(.nodes, namespace: nil, name: name) } catch {
            if error.isNotFound { return nil }
            throw error
        }
    }
}

// Protection and ephemeral claims.
extension StorageLoops {
    private static func protected(_ shelves: StorageCaches) -> [String] {
        shelves.claims.all.filter(\.isBeingDeleted).map { "claim:\($0.key)" }
            + shelves.volumes.all.filter(\.isBeingDeleted).map { "volume:\($0.name)" }
            + shelves.attributesClasses.all.filter(\.isBeingDeleted).map { "class:\($0.name)" }
    }

    private static func protect(_ key: String, _ caches: Caches, _ leader: ActingLeader) async -> Performed {
        let parts = key.split(separator: ":", maxSplits: 1).map(String.init)
        let shelves = caches.storage
        let name = parts.last ?? ""
        switch parts.first {
        case "claim":
            guard let claim = shelves.claims.get(name), claim.isBeingDeleted,
                ProtectionPlan.claim(claim, pods: caches.pods.values("claim:\(name)")) != []
            else { return Performed() }
            // List the pods from the API server before removing the finalizer, because the cache may lack a new pod.
            do throws(StatusError) {
                let found = try await leader.client.list(.pods, namespace: claim.namespace, ListOptions())
                return await leader.perform(ProtectionPlan.claim(claim, pods: found.items.map { PodView($0) }))
            } catch { return Performed(again: 1000) }
        case "volume":
            guard let volume = shelves.volumes.get(name), volume.isBeingDeleted else { return Performed() }
            do throws(StatusError) {
                return await leader.perform(ProtectionPlan.volume(volume, node: try await node(of: volume, leader)))
            } catch { return Performed(again: 1000) }
        default:
            guard let found = shelves.attributesClasses.get(name), found.isBeingDeleted else { return Performed() }
            let changes = ProtectionPlan.attributesClass(
                found, volumes: shelves.volumes.all, claims: shelves.claims.all)
            return await leader.perform(changes)
        }
    }

    private static func pods(_ caches: Caches) -> [String] {
        caches.pods.all { !$0.claims.made.isEmpty && $0.isActive }.map(\.key)
    }

    private static func makeClaims(_ key: String, _ caches: Caches, _ leader: ActingLeader) async -> Performed {
        guard let known = caches.pods.get(key), !known.claims.made.isEmpty else { return Performed() }
        let shelf = caches.storage.claims
        var existing: [String: JSON] = [:]
        for name in known.claims.made { existing[name] = shelf.get("\(known.namespace)/\(name)") }
        do throws(StatusError) {
            let pod = try await leader.client.get(.pods, namespace: known.namespace, name: known.name)
            guard pod.uid == known.uid else { return Performed() }
            return await leader.perform(EphemeralClaimPlan.changes(pod, existing: existing))
        } catch { return error.isNotFound ? Performed() : Performed(again: 1000) }
    }
}

// Handlers that enqueue keys when objects change.
extension StorageLoops {
    func connect() {
        shelves.claims.onChange { [self] key, old, new in
            claims.enqueue(key)
            for one in [old, new].compactMap({ $0 }) {
                if let name = one["spec", "volumeName"]?.string, !name.isEmpty { volumes.enqueue(name) }
            }
            for volume in shelves.volumes.values("claim:\(key)") { volumes.enqueue(volume.name) }
            if new?.isBeingDeleted == true { protection.enqueue("claim:\(key)") }
        }
        shelves.volumes.onChange { [self] key, old, new in
            volumes.enqueue(key)
            for reference in [old, new].compactMap({ $0?["spec", "claimRef"] }) {
                claims.enqueue("\(reference["namespace"]?.string ?? "")/\(reference["name"]?.string ?? "")")
            }
            if let new, new["spec", "claimRef"] == nil { wake(new.storageClassName) }
            if new?.isBeingDeleted == true { protection.enqueue("volume:\(key)") }
        }
        shelves.classes.onChange { [self] key, _, new in
            guard let new else { return }
            wake(key)
            if new.isDefaultStorageClass { wake("") }
        }
        shelves.attributesClasses.onChange { [protection] key, _, new in
            if new?.isBeingDeleted == true { protection.enqueue("class:\(key)") }
        }
        caches.pods.onChange { [self] key, old, new in
            guard let pod = new ?? old, !pod.claims.all.isEmpty else { return }
            if new != nil && !pod.claims.made.isEmpty { ephemeral.enqueue(key) }
            for name in pod.claims.all where shelves.claims.get("\(pod.namespace)/\(name)")?.isBeingDeleted == true {
                protection.enqueue("claim:\(pod.namespace)/\(name)")
            }
        }
    }

    /// Enqueues the unbound claims of a class.
    private func wake(_ className: String) {
        for claim in shelves.claims.values("open:\(className)") { claims.enqueue(claim.key) }
    }
}
