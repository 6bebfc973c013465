// The attach/detach controller for CSI volumes: its loop, and the object changes that enqueue a volume.

import API

struct AttachLoop: ControllerArea {
    private let caches: Caches
    private let volumes: Loop
    private let silent: Shared<SilentNodes>

    init(_ setup: ControllerSetup) {
        let caches = setup.caches
        self.caches = caches
        let (shelves, silent) = (caches.storage, Shared(SilentNodes()))
        self.silent = silent
        volumes = Loop(
            "attachdetach-controller", setup,
            seed: { shelves.volumes.all.filter { $0["spec", "csi"] != nil }.map(\.name) }
        ) { key, leader in
            await Self.work(key, caches, silent, leader)
        }
    }

    private static func work(
        _ key: String, _ caches: Caches, _ silent: Shared<SilentNodes>, _ leader: ActingLeader
    ) async -> Performed {
        let shelves = caches.storage
        guard let volume = shelves.volumes.get(key), let driver = volume["spec", "csi", "driver"]?.string else {
            return Performed()
        }
        let attachments = shelves.attachments.values("volume:\(key)")
        let pods = users(of: volume, caches)
        if attachments.isEmpty && pods.isEmpty { return Performed() }
        var nodes: [String: JSON] = [:]
        for name in AttachWorld.places(pods, attachments).sorted() {
            // The Node must be current, because an update based on a stale version would fail.
            do throws(StatusError) {
                nodes[name] = try await leader.client.get(.nodes, namespace: nil, name: name)
            } catch {
                if !error.isNotFound { return Performed(again: 1000) }
            }
        }
        let silences = silent.withLock { silent in
            nodes.mapValues { silent.silence(of: $0.name, now: SteadyTime.milliseconds) }
        }
        let world = AttachWorld(
            volume: volume, driver: shelves.drivers.get(driver), attachments: attachments, pods: pods, nodes: nodes,
            silences: silences)
        return await leader.perform(AttachPlan.changes(world))
    }

    /// Pods with a node that use the volume's claim.
    private static func users(of volume: JSON, _ caches: Caches) -> [PodView] {
        guard let reference = volume["spec", "claimRef"] else { return [] }
        let key = "\(reference["namespace"]?.string ?? "")/\(reference["name"]?.string ?? "")"
        guard let claim = caches.storage.claims.get(key), claim["spec", "volumeName"]?.string == volume.name else {
            return []
        }
        return caches.pods.values("claim:\(key)").filter { !$0.nodeName.isEmpty }
    }

    func connect() {
        let shelves = caches.storage
        shelves.volumes.onChange { [volumes] key, _, new in if new?["spec", "csi"] != nil { volumes.enqueue(key) } }
        shelves.attachments.onChange { [volumes] _, old, new in
            if let name = (new ?? old)?["spec", "source", "persistentVolumeName"]?.string { volumes.enqueue(name) }
        }
        shelves.claims.onChange { [self] _, old, new in
            if old?["spec", "volumeName"] != new?["spec", "volumeName"] { enqueue(new ?? old) }
        }
        shelves.drivers.onChange { [volumes] key, _, _ in
            for volume in shelves.volumes.all where volume["spec", "csi", "driver"]?.string == key {
                volumes.enqueue(volume.name)
            }
        }
        caches.nodes.onChange { [self] key, old, new in
            silent.withLock { $0.see(new, as: key, now: SteadyTime.milliseconds) }
            guard old?.uid != new?.uid else { return }
            // Pods of a missing Node get no attachment; they need one when the Node is registered again.
            for pod in caches.pods.values("node:\(key)") { enqueueVolumes(of: pod) }
            for attachment in shelves.attachments.all where attachment["spec", "nodeName"]?.string == key {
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
