// Names a spare node for each workload: the one that the scheduler would choose if a replica were lost. It writes the
// workload's images into that Node (`SpareImages`), whose worker pulls them. It never moves a pod. An image is named by
// the digest that a replica runs (decision 0122).
import API

struct SpareImageLoop: ControllerArea {
    private static let key: String = "all"
    private let namer: SpareNamer
    private let loop: Loop

    init(_ setup: ControllerSetup) {
        let namer = SpareNamer(caches: setup.caches, scheduler: setup.spares)
        self.namer = namer
        let seed: @Sendable () -> [String] = {
            namer.memory.withLock { $0 = SpareNamer.Memory() }
            return [Self.key]
        }
        loop = Loop("spare-image-controller", setup, width: 1, seed: seed) { await namer.reconcile($1) }
    }

    func registerHandlers() {
        namer.caches.pods.onChange { [loop, memory = namer.memory] _, old, new in
            guard old?.nodeName != new?.nodeName || old.map(SpareNamer.serves) != new.map(SpareNamer.serves) else {
                return
            }
            memory.withLock { $0.podsChangedAt = MonotonicClock.milliseconds }
            loop.enqueue(Self.key)
        }
        namer.caches.nodes.onChange { [loop, memory = namer.memory] _, old, new in
            if old?.taints != new?.taints || old?.labels != new?.labels || old?.traits != new?.traits {
                memory.withLock { $0.nodesChangedAt = MonotonicClock.milliseconds }
                loop.enqueue(Self.key)
            }
        }
    }
}

private struct SpareNamer: Sendable {
    /// The scheduler's answer for one workload.
    struct Choice: Sendable {
        var spare: (node: String, images: [String: Int64])?
        /// The entries for the spare node's `spareDigests`.
        var digests: [String] = []
        /// The nodes of the workload's replicas at that time.
        var homes: Set<String>
        var askedAt: Int64
    }

    /// Its times are those of the monotonic clock.
    struct Memory: Sendable {
        /// By the UID of the pods' owner.
        var choices: [String: Choice] = [:]
        var nodesChangedAt: Int64 = .min
        var podsChangedAt: Int64 = .min
        var nextRoundAt: Int64 = .min
    }

    private static let owners: Set<String> = ["ReplicaSet", "ReplicationController", "StatefulSet"]
    /// A workload counts once a replica has been ready for so long. By then its node has reported the images' sizes.
    private static let settleSeconds: Int64 = 12
    /// The least time between two rounds, and the time after which a choice is made again, because other pods may have
    /// filled the spare node.
    private static let pauseMilliseconds: Int64 = 5000
    private static let refreshMilliseconds: Int64 = 30_000
    /// A round asks the scheduler about so many workloads, and leaves the others to the next one.
    private static let questionsMax: Int = 500
    /// A node gets no further digests beyond this number.
    private static let digestsMax: Int = 200

    let caches: Caches
    let scheduler: Locked<SpareChoice?>
    let memory: Locked<Memory> = Locked(Memory())

    static func serves(_ pod: PodView) -> Bool { pod.isReady && pod.isActive && owners.contains(pod.owner?.kind ?? "") }

    func reconcile(_ leader: ActingLeader) async -> ReconcileResult {
        let (now, known): (Int64, Memory) = (MonotonicClock.milliseconds, memory.withLock { $0 })
        guard let choose = scheduler.withLock({ $0 }) else { return ReconcileResult() }
        guard now >= known.nextRoundAt else { return ReconcileResult(requeueAfter: known.nextRoundAt - now) }
        let nodes: [NodeView] = caches.nodes.all { $0.traits.contains(.keepsSpareImages) }
        let replicas: [PodView] = nodes.isEmpty ? [] : caches.pods.all { Self.serves($0) }
        let workloads: [String: [PodView]] = Dictionary(grouping: replicas) { $0.owner?.uid ?? "" }
        var choices: [String: Choice] = known.choices.filter { workloads[$0.key] != nil }
        let open: [(key: String, value: [PodView])] = workloads.filter { owner, pods in
            guard let choice = choices[owner] else { return true }
            return choice.homes != Set(pods.map(\.nodeName)) || choice.askedAt <= known.nodesChangedAt
                || (choice.askedAt <= known.podsChangedAt && now - choice.askedAt >= Self.refreshMilliseconds)
        }.sorted { (choices[$0.key]?.askedAt ?? .min, $0.key) < (choices[$1.key]?.askedAt ?? .min, $1.key) }
        let due: [(owner: String, sample: PodView)] = open.compactMap { owner, pods in
            pods.filter { $0.isAvailable(Self.settleSeconds, now: leader.now()) }.min { $0.uid < $1.uid }
                .map { (owner, $0) }
        }
        var result = ReconcileResult()
        for (owner, sample) in due.prefix(Self.questionsMax) {
            do {
                // Admission may have added containers and changed images.
                let pod: JSON = try await leader.client.get(.pods, namespace: sample.namespace, name: sample.name)
                let homes: Set<String> = Set(workloads[owner, default: []].map(\.nodeName))
                choices[owner] = choice(for: pod, of: owner, homes: homes, now: now, choose)
            } catch {
                let read: Change = .require(.alive(.pods, Target(sample)))
                if !error.isNotFound { result.failures.append(ReconcileResult.Failure(change: read, error: error)) }
            }
        }
        memory.withLock { ($0.choices, $0.nextRoundAt) = (choices, now + Self.pauseMilliseconds) }
        // A new leader keeps the annotations until it has asked about every workload.
        if result.failures.isEmpty, due.allSatisfy({ choices[$0.owner] != nil }) {
            result = await leader.perform(apart: changes(nodes, choices, served: Set(workloads.keys)))
        }
        if !open.isEmpty || choices.values.contains(where: { $0.askedAt <= known.podsChangedAt }) {
            result.requeueAfter = open.isEmpty ? Self.refreshMilliseconds : Self.pauseMilliseconds
        }
        return result
    }

    private func choice(
        for pod: JSON, of owner: String, homes: Set<String>, now: Int64, _ choose: SpareChoice
    ) -> Choice {
        var choice: Choice = Choice(homes: homes, askedAt: now)
        let answer: (node: String, images: [String: Int64])? = choose(pod) { node, images in
            guard let view = caches.nodes.get(node) else { return false }
            return images.compactMap { Self.spareName(of: $0, in: pod) }
                .allSatisfy { view.spareImages.sizes[$0] != nil }
        }
        guard let answer else { return choice }
        var images: [String: Int64] = [:]
        for (image, bytes) in answer.images {
            guard let name = Self.spareName(of: image, in: pod) else { continue }
            images[name] = bytes
            if name != image, let digest = ImageReference(name)?.digest {
                choice.digests.append("\(owner)/\(image)@\(digest)")
            }
        }
        choice.spare = (answer.node, images)
        return choice
    }

    /// The name under which a spare node pulls an image of a running pod. It is nil if the pod reports no digest of the
    /// image's own repository, as for an image from an archive. An image that no container reports keeps its name.
    private static func spareName(of image: String, in pod: JSON) -> String? {
        guard let wanted = ImageReference(image), wanted.digest.isEmpty else { return image }
        for (specs, statuses) in [("containers", "containerStatuses"), ("initContainers", "initContainerStatuses")] {
            for spec in pod["spec", specs]?.elements ?? []
            where ImageReference.qualified(spec["image"]?.string ?? "") == image {
                let status: JSON? = pod["status", statuses]?.elements.first { $0["name"] == spec["name"] }
                // cri-dockerd puts `docker-pullable://` in front.
                guard let id = status?["imageID"]?.string?.split(separator: "://").last else { continue }
                guard let running = ImageReference(String(id)), running.repository == wanted.repository,
                    !running.digest.isEmpty
                else { return nil }
                return "\(running.repository)@\(running.digest)"
            }
        }
        return image
    }

    /// A node keeps a workload's digests while it has one of its pods, whose containers may start again, and while the
    /// workload waits for a replacement and has no ready replica to ask. `served` has the workloads with such a replica.
    private func changes(_ nodes: [NodeView], _ choices: [String: Choice], served: Set<String>) -> [[Change]] {
        var wanted: [String: SpareImages] = [:]
        var digests: [String: Set<String>] = [:]
        for (_, choice) in choices.sorted(by: { $0.key < $1.key }) {
            guard let (node, images) = choice.spare else { continue }
            wanted[node, default: SpareImages()].add(images)
            digests[node, default: []].formUnion(choice.digests)
        }
        // The nodes of each workload's pods. A StatefulSet has no pod for a moment when it replaces its only one.
        var places: [String: Set<String>] = [:]
        for owner in caches.statefulSets.all(where: { $0["spec", "replicas"]?.int != 0 }) { places[owner.uid] = [] }
        for pod in caches.pods.all(where: { !$0.isFinished }) {
            if let owner = pod.owner { places[owner.uid, default: []].insert(pod.nodeName) }
        }
        func owner(_ entry: String) -> String { String(entry.prefix { $0 != "/" }) }
        return nodes.compactMap { node -> [Change]? in
            let images: SpareImages = wanted[node.name] ?? SpareImages()
            let named: Set<String> = digests[node.name] ?? []
            let renewed: Set<String> = Set(named.map(owner))
            let kept: Set<String> = node.spareDigests.filter { entry in
                guard !renewed.contains(owner(entry)), let hosts = places[owner(entry)] else { return false }
                return hosts.contains(node.name) || !served.contains(owner(entry))
            }
            let entries: [String] = (kept.sorted() + named.sorted()).prefix(Self.digestsMax).sorted()
            guard images != node.spareImages || Set(entries) != node.spareDigests else { return nil }
            let text: JSON = entries.isEmpty ? .null : .string(entries.joined(separator: ","))
            let notes: JSON = [SpareImages.annotation: images.json, NodeView.spareDigestsAnnotation: text]
            return [.patch(.nodes, node.target, .merge, ["metadata": ["annotations": notes]])]
        }
    }
}
