// The container runtime of one simulated node: records of sandboxes and containers, and no processes. It outlives the
// node's kubelet. Like containerd, it refuses a second sandbox or container with the same name and attempt.
import API
import CRI
import Pods
import System

final class Runtime: @unchecked Sendable {
    struct Container {
        var seen: ObservedContainer
        /// The pod as the kubelet knew it at the start.
        var pod: JSON
        var startedAt: Milliseconds

        var runs: Bool { seen.status.state == .running }
        var image: ImageKind { ImageKind(reference: seen.status.image) }
        var isReady: Bool { runs && image == .server && timeline.now - startedAt >= 1000 }
    }

    private(set) var containers: [Container] = []
    /// The names of the volumes that each pod has mounted, by the pod's uid.
    var mounts: [String: [String]] = [:]
    /// Called after a container has started or ended.
    var onChange: (Container) -> Void = { _ in }
    private var sandboxes: [(sandbox: Sandbox, address: String)] = []
    private let number: Int
    private var count = 0

    init(number: Int) { self.number = number }

    var running: [Container] { containers.filter(\.runs) }
    var isEmpty: Bool { containers.isEmpty && sandboxes.isEmpty }

    var seen: [String: ObservedPod] {
        var pods: [String: ObservedPod] = [:]
        for (sandbox, address) in sandboxes {
            pods[sandbox.metadata.uid, default: ObservedPod()].sandboxes.append(sandbox)
            if sandbox.isReady { pods[sandbox.metadata.uid]?.ips = [address] }
        }
        for container in containers {
            pods[container.pod.uid, default: ObservedPod()].containers.append(container.seen)
        }
        return pods
    }

    func container(_ id: String) -> Container? { containers.first { $0.seen.status.id == id } }

    func runSandbox(_ spec: PodSpec, attempt: UInt32) -> PodOutcome {
        var sandbox = Sandbox()
        (sandbox.metadata.name, sandbox.metadata.namespace) = (spec.name, spec.namespace)
        (sandbox.metadata.uid, sandbox.metadata.attempt) = (spec.uid, attempt)
        if sandboxes.contains(where: { $0.sandbox.metadata == sandbox.metadata }) {
            return .sandboxFailed(message: "the name of the sandbox is reserved")
        }
        count += 1
        (sandbox.id, sandbox.createdAt) = ("sandbox-\(count)", Clock.now())
        let address = "10.\(100 + number).\(count / 250 % 250).\(count % 250 + 1)"
        sandboxes.append((sandbox, address))
        return .sandboxStarted(sandbox, ips: [address])
    }

    func stopSandbox(_ id: String) {
        for container in running where container.seen.sandboxID == id { end(container.seen.status.id, code: 137) }
        for i in sandboxes.indices where sandboxes[i].sandbox.id == id { sandboxes[i].sandbox.isReady = false }
    }

    func removeSandbox(_ id: String) {
        stopSandbox(id)
        containers.removeAll { $0.seen.sandboxID == id }
        sandboxes.removeAll { $0.sandbox.id == id }
    }

    func removePod(_ uid: String) {
        for (sandbox, _) in sandboxes where sandbox.metadata.uid == uid { removeSandbox(sandbox.id) }
        mounts[uid] = nil
    }

    func start(_ spec: ContainerSpec, of pod: JSON, attempt: UInt32, in sandbox: String) -> PodOutcome {
        let isTaken = containers.contains { $0.pod.uid == pod.uid && $0.seen.status.attempt == attempt }
        guard !isTaken, sandboxes.contains(where: { $0.sandbox.id == sandbox && $0.sandbox.isReady }) else {
            let message = isTaken ? "the name of the container is reserved" : "the sandbox does not run"
            return .containerFailed(name: spec.name, reason: "CreateContainerError", message: message, nil)
        }
        count += 1
        var status = ContainerStatus()
        (status.id, status.name, status.attempt, status.state) = ("container-\(count)", spec.name, attempt, .running)
        (status.createdAt, status.startedAt) = (Clock.now(), Clock.now())
        (status.image, status.imageReference) = (spec.image, spec.image)
        status.labels = PodLabels.container(pod, name: spec.name)
        status.annotations = [PodLabels.hash: spec.hash, PodLabels.restartCount: String(attempt)]
        let container = Container(
            seen: ObservedContainer(status: status, sandboxID: sandbox), pod: pod, startedAt: timeline.now)
        containers.append(container)
        onChange(container)
        if container.image == .work { Task { await work(container.seen.status.id) } }
        return .containerStarted(name: spec.name, container.seen)
    }

    private func work(_ id: String) async {
        await pause(500...5000)
        end(id, code: timeline.chance.happens(percent: 4) ? 1 : 0)
    }

    /// Ends a container if it runs.
    func end(_ id: String, code: Int32) {
        guard let i = containers.firstIndex(where: { $0.seen.status.id == id && $0.runs }) else { return }
        containers[i].seen.status.state = .exited
        containers[i].seen.status.exitCode = code
        containers[i].seen.status.reason = code == 0 ? "Completed" : "Error"
        containers[i].seen.status.finishedAt = Clock.now()
        onChange(containers[i])
    }

    func removeContainer(_ id: String) {
        end(id, code: 137)
        containers.removeAll { $0.seen.status.id == id }
    }

    /// Ends all containers and keeps their records.
    func losePower() {
        for (sandbox, _) in sandboxes { stopSandbox(sandbox.id) }
        mounts = [:]
    }

    func forget() { for (sandbox, _) in sandboxes { removeSandbox(sandbox.id) } }
}
