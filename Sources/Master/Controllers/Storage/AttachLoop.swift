// The attach/detach controller for CSI volumes: its loop, and the object changes that enqueue a volume or a node.

import API

struct AttachLoop: ControllerArea {
    /// The queue's keys are names of volumes, and names of nodes after this prefix.
    private static let nodePrefix = "node/"
    private let caches: Caches
    private let volumes: Loop
    /// Measures for how long each node has been unreachable, so that its volumes can be detached by force.
    private let silent: Locked<SilentNodes>

    init(_ setup: ControllerSetup) {
        let caches = setup.caches
        self.caches = caches
        let (storage, silent) = (caches.storage, Locked(SilentNodes()))
        self.silent = silent
        let (unneeded, settings) = (Locked(UnneededAttachments()), setup.options.settings)
        volumes = Loop(
            "attachdetach-controller", setup,
            seed: {
                unneeded.withLock { $0 = UnneededAttachments() }
                return storage.volumes.all.filter { $0["spec", "csi"] != nil }.map(\.name)
                    + caches.nodes.all { !$0.attachedVolumes.isEmpty }.map { Self.nodePrefix + $0.name }
            }
        ) { key, leader in
            guard key.hasPrefix(Self.nodePrefix) else {
                return await Self.reconcile(key, caches, silent, unneeded, settings, leader)
            }
            guard let node = caches.nodes.get(String(key.dropFirst(Self.nodePrefix.count))) else {
                return ReconcileResult()
            }
            return await leader.perform(
                AttachPlan.changes(of: node, attachments: storage.attachments.values("node:\(node.name)")))
        }
    }

    private static func reconcile(
        _ key: String, _ caches: Caches, _ silent: Locked<SilentNodes>, _ unneeded: Locked<UnneededAttachments>,
        _ settings: ControllerSettings, _ leader: ActingLeader
    ) async -> ReconcileResult {
        let storage = caches.storage
        guard let volume = storage.volumes.get(key), let driver = volume["spec", "csi", "driver"]?.string else {
            unneeded.withLock { $0.forget(key) }
            return ReconcileResult()
        }
        let attachments = storage.attachments.values("volume:\(key)")
        let pods = podsUsing(volume, caches)
        let unneededFor: [String: Int64] = unneeded.withLock {
            $0.observe(key, attachments: attachments, pods: pods, now: MonotonicClock.milliseconds)
        }
        if attachments.isEmpty && pods.isEmpty { return ReconcileResult() }
        var nodes: [String: JSON] = [:]
        for name in AttachInputs.nodeNames(pods, attachments).sorted() {
            // The Node must be current, because an update based on a stale version would fail.
            do throws(StatusError) {
                nodes[name] = try await leader.client.get(.nodes, namespace: nil, name: name)
            } catch {
                if !error.isNotFound { return ReconcileResult.retryInOneSecond }
            }
        }
        let silences = silent.withLock { silent in
            nodes.mapValues { silent.silence(of: $0.name, now: MonotonicClock.milliseconds) }
        }
        var inputs = AttachInputs(
            volume: volume, driver: storage.drivers.get(driver), attachments: attachments, pods: pods, nodes: nodes,
            silences: silences)
        (inputs.unneeded, inputs.detachesOnTimeout) = (unneededFor, settings.detachesOnTimeout)
        return await leader.perform(AttachPlan.changes(inputs))
    }

    /// Pods with a node that use the volume's claim.
    private static func podsUsing(_ volume: JSON, _ caches: Caches) -> [PodView] {
        guard let reference = volume["spec", "claimRef"] else { return [] }
        let key = "\(reference["namespace"]?.string ?? "")/\(reference["name"]?.string ?? "")"
        guard let claim = caches.storage.claims.get(key), claim["spec", "volumeName"]?.string == volume.name else {
            return []
        }
        return caches.pods.values("claim:\(key)").filter { !$0.nodeName.isEmpty }
    }

    func registerHandlers() {
        let storage = caches.storage
        storage.volumes.onChange { [volumes] key, _, new in if new?["spec", "csi"] != nil { volumes.enqueue(key) } }
        storage.attachments.onChange { [volumes] _, old, new in
            if let name = (new ?? old)?["spec", "source", "persistentVolumeName"]?.string { volumes.enqueue(name) }
            if old?["status", "attached"] == true, new?["status", "attached"] != true {
                volumes.enqueue(Self.nodePrefix + (old?["spec", "nodeName"]?.string ?? ""))
            }
        }
        storage.claims.onChange { [self] _, old, new in
            if old?["spec", "volumeName"] != new?["spec", "volumeName"] { enqueue(new ?? old) }
        }
        storage.drivers.onChange { [volumes] key, _, _ in
            for volume in storage.volumes.all where volume["spec", "csi", "driver"]?.string == key {
                volumes.enqueue(volume.name)
            }
        }
        caches.nodes.onChange { [self] key, old, new in
            silent.withLock { $0.observe(new, as: key, now: MonotonicClock.milliseconds) }
            let (before, after) = (Set(old?.attachedVolumes ?? []), Set(new?.attachedVolumes ?? []))
            if !after.isSubset(of: before) { volumes.enqueue(Self.nodePrefix + key) }
            // Pods of a missing Node get no attachment; they need one when the Node is registered again.
            if old?.uid != new?.uid { for pod in caches.pods.values("node:\(key)") { enqueueVolumes(of: pod) } }
            // A volume that has left the list may have to return.
            guard old?.uid != new?.uid || !before.isSubset(of: after) else { return }
            for attachment in storage.attachments.values("node:\(key)") {
                if let name = attachment["spec", "source", "persistentVolumeName"]?.string { volumes.enqueue(name) }
            }
        }
        caches.pods.onChange { [self] _, old, new in
            guard let pod = new ?? old, !pod.claims.all.isEmpty else { return }
            // Only the pod's node and its termination matter here.
            if let old, let new, old.nodeName == new.nodeName, old.isFinished == new.isFinished { return }
            enqueueVolumes(of: pod)
        }
    }

    private func enqueueVolumes(of pod: PodView) {
        for name in pod.claims.all { enqueue(caches.storage.claims.get("\(pod.namespace)/\(name)")) }
    }

    private func enqueue(_ claim: JSON?) {
        guard let name = claim?["spec", "volumeName"]?.string, caches.storage.volumes.get(name)?["spec", "csi"] != nil
        else { return }
        volumes.enqueue(name)
    }
}
