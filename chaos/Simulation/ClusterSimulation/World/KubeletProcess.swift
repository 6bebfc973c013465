// One start of a node's kubelet. The shipped `NodePods` decides; the shipped `PodSource`, `PodStatusWriter`,
// `NodeAgent` and `NodeLease` talk to the API. This file stands in for `KubeletLoop` and `PodExecutor`, which need a
// real machine.
import Fencing
import API
import CRI
import Kubelet
import NodeHost
import Objects
import Pods
import System

final class KubeletProcess: @unchecked Sendable {
    private let worker: Worker
    private let world: World
    private let client: Link
    private let route: NetworkRoute
    private let boot: Int
    private var pods: NodePods
    private var tasks: [Task<Void, Never>] = []
    private var isAlive = true
    private var polledAt: Nanoseconds?
    private var wakeAt = Nanoseconds.max

    init(_ worker: Worker, _ world: World) {
        (self.worker, self.world, boot) = (worker, world, worker.boot)
        var room = NodeAdmissionInfo()
        room.allocatable.milliCPU = Worker.milliCPU
        (room.allocatable.memoryBytes, room.allocatable.storageBytes) = (1 << 33, 1 << 36)
        pods = NodePods(hostIPs: worker.configuration.nodeIPs, room: room)
        let user = UserInfo(name: "system:node:\(worker.name)", groups: ["system:nodes", "system:authenticated"])
        route = NetworkRoute(world, user: user)
        client = Link(world: world, writer: Writer(role: .kubelet, machine: worker.name), route: route)
        route.isConnected = { [weak self] in self?.isAlive == true && worker.cuts == 0 }
    }

    private var runtime: Runtime { worker.runtime }
    private var volumesInUse: [String] { Set(runtime.mounts.values.joined()).sorted() }

    func start() {
        let (configuration, logger, client) = (worker.configuration, world.logger, client)
        var facts = MachineFacts()
        (facts.milliCPU, facts.memoryBytes, facts.bootID) = (Worker.milliCPU, 1 << 33, "\(worker.name)-\(boot)")
        let agent = NodeAgent(
            configuration: configuration, facts: facts, client: client, runtime: HealthyRuntime(),
            groups: CgroupDriverTracker(nil, runtime: HealthyRuntime()), polledAt: { self.polledAt }, pressures: { [] },
            devices: { [:] }, volumesInUse: { self.volumesInUse }, isShuttingDown: { false },
            events: EventRecorder(component: "kubelet", host: worker.name) { Clock.now() / 1_000_000 }, logger: logger,
            onNode: { _ in }, onPodCIDRs: { _ in })
        let source = PodSource(client: client, nodeName: worker.name, logger: logger) { self.take($0) }
        let fence: FenceAgent? =
            !worker.fences
            ? nil : FenceAgent(node: worker.name, logger: logger) { if self.isAlive { self.worker.permit = $0 } }
        worker.fenceAgent = fence
        let heartbeats: NodeLease.Heartbeats? = world.setup.sendsHeartbeats ? heartbeats : nil
        let renew: @Sendable () async -> Void = {
            var lease = NodeLease(configuration, client: client, logger: logger, fence: fence, heartbeats: heartbeats) {
                try await Task.sleep(for: .nanoseconds($0))
            }
            await lease.run { agent.nodeUID }
        }
        let parts: [@Sendable () async -> Void] = [source.run, agent.run, renew, observe, removeLeftovers, watchPeers]
        tasks = parts.map { worker.machine.start($0) }
        if let fence { tasks.append(worker.machine.start { await fence.run(client, ask: self.world.askToVouch) }) }
        guard let fence else { return }
        tasks.append(worker.machine.start { await fence.keepReporting(client) { self.worker.fencedPods } })
    }

    /// Tells the leader of the machines that have answered and now do not, as `MachineWatch` does.
    private func watchPeers() async {
        var silences: [String: Int64] = [:]
        while isAlive, !Task.isCancelled {
            await pause(1000)
            for peer in world.workers where peer !== worker {
                silences[peer.name] =
                    peer.answersPings && worker.answersPings ? 0 : silences[peer.name].map { $0 + 1000 }
            }
            let reported: [String: Int64] = silences.filter { (1000...120_000).contains($0.value) }
            guard !reported.isEmpty, isAlive, worker.cuts == 0 else { continue }
            world.masters.first { $0.store === world.log.leader }?.hear(reported, from: worker.name)
        }
    }

    /// With a worker's default time between renewals.
    private var heartbeats: NodeLease.Heartbeats {
        NodeLease.Heartbeats(renewEvery: 60_000_000_000) { [route, worker] () async throws(StatusError) in
            try await route.sendHeartbeat(of: worker.name)
        }
    }

    func kill() {
        isAlive = false
        for task in tasks { task.cancel() }
    }

    // MARK: the loop

    private func take(_ podUpdate: PodUpdate) {
        step { pods, now in
            switch podUpdate {
            case .all(let all): pods.sync(all, now: now)
            case .changed(let pod): pods.upsert(pod, now: now)
            case .gone(let uid): pods.remove(uid: uid)
            case .manifests(let all, let source): pods.setStaticPods(all, from: source, now: now)
            }
        }
    }

    /// The runtime's answer takes a moment, in which effects may end.
    private func observe() async {
        while isAlive {
            let (epochs, seen) = (pods.epochs, runtime.seen)
            await pause(1...30)
            polledAt = Clock.steady()
            step { $0.observe(seen, epochs: epochs, now: $1) }
            await pause(1000)
        }
    }

    /// Stands in for `Housekeeping`: frees the volumes of pods that were removed while no kubelet ran.
    private func removeLeftovers() async {
        while isAlive {
            let (known, seen) = (pods.epochs, runtime.seen)
            runtime.mounts = runtime.mounts.filter { uid, _ in
                known[uid] != nil || seen[uid] != nil || world.truth.object(uid: uid) != nil
            }
            await pause(30_000)
        }
    }

    private func step(_ change: (inout NodePods, Nanoseconds) -> Void) {
        guard isAlive else { return }
        let now = Clock.steady()
        pods.wallClockOffset = Clock.now() - now
        change(&pods, now)
        let decision = pods.decide(now: now)
        for (context, action) in decision.actions {
            if case .event = action { continue }
            Task {
                let outcome = await run(action, context)
                if outcome != .none { step { _ = $0.finished(context.spec.uid, outcome, now: $1) } }
            }
        }
        for (pod, known, status) in decision.statuses { Task { await write(status, of: pod, known: known) } }
        guard let next = decision.wakeAt, next < wakeAt else { return }
        wakeAt = next
        timeline.at(nanoseconds: max(next, now + 1_000_000)) { [self] in
            guard wakeAt == next else { return }
            wakeAt = .max
            worker.machine.run { step { _, _ in } }
        }
    }

    private func write(_ status: JSON, of pod: JSON, known: JSON) async {
        do throws(StatusError) {
            let version = try await PodStatusWriter(client: client).write(pod, known: known, status)
            step { $0.statusWritten(pod.uid, status, version: version, now: $1) }
        } catch {
            step { $0.statusWritten(pod.uid, error.isNotFound ? status : nil, now: $1) }
        }
    }

    // MARK: effects

    /// A call that the runtime has received ends even if the kubelet dies meanwhile.
    private func run(_ action: PodAction, _ context: PodContext) async -> PodOutcome {
        await pause(action.duration)
        if case .startContainer = action, FenceTerms.applies(to: context.pod), world.mistake != .startNeedsNoPermit {
            guard await passesGate(context.pod) else {
                return .containerFailed(name: "main", reason: "CreateContainerError", message: "no permit", nil)
            }
        }
        guard worker.boot == boot else { return .none }
        switch action {
        case .prepare: return await mountVolumes(context.pod)
        case .refreshVolumes: return .refreshed
        case .runSandbox(let attempt): return runtime.runSandbox(context.spec, attempt: attempt)
        case .stopSandbox(let id):
            runtime.stopSandbox(id)
            return .sandboxStopped(id: id)
        case .removeSandbox(let id):
            runtime.removeSandbox(id)
            return .sandboxRemoved(id: id)
        case .startContainer(_, let attempt, let sandbox):
            return runtime.start(context.spec.containers[0], of: context.pod, attempt: attempt, in: sandbox)
        case .killContainer(let name, let id, _, _):
            if world.mistake == .killOfLostContainerNeverEnds, runtime.container(id) == nil { return .none }
            runtime.end(id, code: 143)
            return .containerKilled(name: name, id: id, runtime.container(id)?.seen)
        case .removeContainer(let name, let id):
            runtime.removeContainer(id)
            return .containerRemoved(name: name, id: id)
        case .probe(let name, let id, let kind, _):
            return .probed(
                name: name, id: id, kind: kind, isSuccess: runtime.container(id)?.isReady == true, message: "")
        case .release: return .released
        case .cleanUp, .removeLeftoverSandboxes:
            // The next status of the node tells that the volume is free.
            runtime.removePod(context.spec.uid)
            return .cleaned
        case .deleteFromAPI: return await PodStatusWriter(client: client).finish(context)
        case .callHook(let name, _, _): return .hookEnded(name: name)
        case .resize: return .resizeFailed(message: "the simulated runtime does not resize")
        case .cancelStart, .event: return .none
        }
    }

    /// As `FenceGate` does. Only a restore gives a node a new Lease, under which it must look the pod up again.
    private func passesGate(_ pod: JSON) async -> Bool {
        for _ in 0..<50 where worker.fenceAgent?.allows(pod.uid) != true { await pause(100) }
        if world.setup.restores {
            do { guard try await worker.fenceAgent?.confirm(pod, client) == true else { return false } } catch {
                world.story.tell("\(pod.name) must wait: \(error.message)", about: pod.name)
                return false
            }
        }
        return isAlive && worker.fenceAgent?.allows(pod.uid) == true
    }

    /// Follows the convention of `AttachedVolume`: reports the volume as used, then waits until it is attached.
    private func mountVolumes(_ pod: JSON) async -> PodOutcome {
        guard let claim = pod.claim else { return .prepared }
        do throws(StatusError) {
            let bound = try await client.get(.persistentVolumeClaims, namespace: pod.namespace, name: claim)
            guard let handle = bound["spec", "volumeName"]?.string, isAlive else {
                return .prepareFailed(message: "the claim is not bound")
            }
            // A volume without a class is local or on a file server, and needs no attachment.
            if bound["spec", "storageClassName"] == "" { return .prepared }
            let volume = AttachedVolume.name(driver: App.driver, handle: handle)
            runtime.mounts[pod.uid] = [volume]
            var node = try await reportVolumes()
            for _ in 0..<10 {
                if AttachedVolume.attached(to: node).contains(volume) {
                    let name = AttachedVolume.attachment(driver: App.driver, handle: handle, node: worker.name)
                    let found = try await client.get(AttachedVolume.attachments, namespace: nil, name: name)
                    if found["status", "attached"] == true && !found.isBeingDeleted { return .prepared }
                }
                await pause(500)
                node = try await client.get(.nodes, namespace: nil, name: worker.name)
            }
            return .prepareFailed(message: "the volume is not attached")
        } catch {
            return .prepareFailed(message: error.message)
        }
    }

    private func reportVolumes() async throws(StatusError) -> JSON {
        let patch: JSON = ["status": ["volumesInUse": AttachedVolume.inUseField(volumesInUse)]]
        return try await client.patch(
            .nodes, namespace: nil, name: worker.name, subresource: "status", type: .merge, patch)
    }
}

extension Worker {
    func start(in world: World) {
        start {
            let kubelet = KubeletProcess(self, world)
            kubelet.start()
            return kubelet.kill
        }
    }
}

extension PodAction {
    fileprivate var duration: ClosedRange<Milliseconds> {
        switch self {
        case .runSandbox, .startContainer: 20...400
        case .killContainer(_, _, let seconds, _): 10...max(10, min(seconds, 5) * 1000)
        default: 1...20
        }
    }
}
