// A runtime that acts on containers in memory, so that effects of the kubelet can be seen without a real one.
// A test may hold a call until it lets it go, and have calls refused.
import API
import CRI
import Kubelet
import Logging
import NIOCore
import NIOPosix
import NodeHost
import PodStorage
import Pods
import Synchronization

final class ActingRuntime: ContainerRuntime {
    struct State {
        var configs: [String: ContainerConfig] = [:]
        var statuses: [String: ContainerStatus] = [:]
        var sandboxes: [Sandbox] = []
        /// The calls, in order.
        var log: [String] = []
        /// Calls that are refused, by name.
        var refused: [String: RuntimeError] = [:]
        var pulledWith: [RegistryCredentials?] = []
        var execResult: ExecResult?
        var execSeconds: [Int64] = []
        /// A start waits until this is finished by the test.
        var startGate: AsyncStream<Void>?
        var wasStartCancelled = false
        var updates: [ContainerResources] = []
        /// The name servers of each sandbox.
        var resolvers: [[String]] = []
        /// The file systems of an image, for mounts of it.
        var imageFiles: [SnapshotMount] = []
        var version = (name: "containerd", version: "1.6.20")
        var abilities = RuntimeCapabilities()
        var entries: [ContainerEntry] = []
        var sandboxAddresses: [String] = []
        var sandboxConfigs: [SandboxConfig] = []
        var groupDriver: CgroupDriver? = .cgroupfs
        /// Images that are there; nil: every one.
        var images: [Image]?
    }
    let state = Mutex(State())

    private func note(_ call: String, _ detail: String) throws(RuntimeError) {
        let refusal = state.withLock { state in
            state.log.append("\(call) \(detail)")
            return state.refused[call]
        }
        if let refusal { throw refusal }
    }

    var log: [String] { state.withLock { $0.log } }

    func version() async throws(RuntimeError) -> RuntimeVersion {
        var version = RuntimeVersion()
        (version.name, version.version) = state.withLock { $0.version }
        return version
    }
    func conditions() async throws(RuntimeError) -> [RuntimeCondition] { [] }
    func abilities() async throws(RuntimeError) -> RuntimeCapabilities { state.withLock { $0.abilities } }
    func groupDriver() async throws(RuntimeError) -> CgroupDriver? { state.withLock { $0.groupDriver } }
    func runSandbox(_ config: SandboxConfig, handler: String) async throws(RuntimeError) -> String {
        try note("runSandbox", config.metadata.name)
        state.withLock { state in
            state.resolvers.append(config.dns?.servers ?? [])
            state.sandboxConfigs.append(config)
        }
        return "sandbox"
    }
    func stopSandbox(_ id: String) async throws(RuntimeError) { try note("stopSandbox", id) }
    func removeSandbox(_ id: String) async throws(RuntimeError) {
        try note("removeSandbox", id)
        state.withLock { $0.sandboxes.removeAll { $0.id == id } }
    }
    func sandboxStatus(_ id: String) async throws(RuntimeError) -> SandboxStatus {
        var status = SandboxStatus()
        status.ips = state.withLock { $0.sandboxAddresses }
        return status
    }
    func sandboxes(labels: [String: String]) async throws(RuntimeError) -> [Sandbox] { state.withLock { $0.sandboxes } }

    func createContainer(
        _ config: ContainerConfig, sandboxID: String, sandbox: SandboxConfig
    ) async throws(RuntimeError) -> String {
        try note("create", config.name)
        let id = "id-\(config.name)"
        var status = ContainerStatus()
        status.id = id
        status.name = config.name
        status.logPath = "\(sandbox.logDirectory)/\(config.logPath)"
        state.withLock { state in
            state.configs[id] = config
            state.statuses[id] = status
        }
        return id
    }

    func startContainer(_ id: String) async throws(RuntimeError) {
        try note("start", id)
        if let gate = state.withLock({ $0.startGate }) { for await _ in gate {} }
        let isCancelled = Task.isCancelled
        state.withLock { state in
            state.wasStartCancelled = isCancelled
            state.statuses[id]?.state = .running
        }
    }
    func stopContainer(_ id: String, timeoutSeconds: Int64) async throws(RuntimeError) {
        try note("stop", "\(id) \(timeoutSeconds)")
        state.withLock { $0.statuses[id]?.state = .exited }
    }
    func removeContainer(_ id: String) async throws(RuntimeError) {
        try note("remove", id)
        state.withLock { $0.statuses[id] = nil }
    }
    func containers(labels: [String: String]) async throws(RuntimeError) -> [ContainerEntry] {
        let (refusal, entries) = state.withLock { ($0.refused["containers"], $0.entries) }
        if let refusal { throw refusal }
        return entries
    }
    func containerStatus(_ id: String) async throws(RuntimeError) -> ContainerStatus {
        guard let status = state.withLock({ $0.statuses[id] }) else { throw RuntimeError(code: 5, message: "no \(id)") }
        return status
    }
    func containerStats() async throws(RuntimeError) -> [ContainerStats] { [] }
    func updateResources(_ id: String, _ resources: ContainerResources) async throws(RuntimeError) {
        try note("update", id)
        state.withLock { $0.updates.append(resources) }
    }
    func updateSandbox(
        _ id: String, resources: ContainerResources, overhead: ContainerResources?
    ) async throws(RuntimeError) {
        try note("resize", "\(id) \(resources.memoryLimitBytes)")
    }
    func checkpoint(_ id: String, to location: String, timeoutSeconds: Int64) async throws(RuntimeError) {
        try note("checkpoint", id)
    }
    func reopenLog(_ id: String) async throws(RuntimeError) { try note("reopen", id) }
    func execSync(
        _ id: String, command: [String], timeoutSeconds: Int64
    ) async throws(RuntimeError) -> ExecResult {
        state.withLock { $0.execSeconds.append(timeoutSeconds) }
        try note("exec", command.joined(separator: " "))
        return state.withLock { $0.execResult } ?? ExecResult()
    }
    func exec(_ id: String, command: [String], _ streams: StreamOptions) async throws(RuntimeError) -> String { "" }
    func attach(_ id: String, _ streams: StreamOptions) async throws(RuntimeError) -> String { "" }
    func portForward(sandboxID: String, ports: [Int32]) async throws(RuntimeError) -> String { "" }
    func images() async throws(RuntimeError) -> [Image] { state.withLock { $0.images } ?? [] }
    func image(_ reference: String) async throws(RuntimeError) -> Image? {
        if let images = state.withLock({ $0.images }) { return images.first { $0.tags.contains(reference) } }
        var image = Image()
        image.id = reference
        return image
    }
    func pullImage(
        _ reference: String, credentials: RegistryCredentials?, sandbox: SandboxConfig
    ) async throws(RuntimeError) -> String {
        state.withLock { $0.pulledWith.append(credentials) }
        try note("pull", reference)
        var image = Image()
        (image.id, image.tags) = ("id of \(reference)", [reference])
        state.withLock { $0.images?.append(image) }
        return reference
    }
    func removeImage(_ reference: String) async throws(RuntimeError) { try note("removeImage", reference) }
    func imageFilesystems() async throws(RuntimeError) -> [FilesystemUsage] { [] }
    func viewImage(_ reference: String, key: String) async throws(RuntimeError) -> [SnapshotMount] {
        try note("view", "\(reference) \(key)")
        return state.withLock { $0.imageFiles }
    }
    func removeView(_ key: String) async throws(RuntimeError) { try note("removeView", key) }
}

/// A kubelet's executor over an acting runtime, with directories of its own.
struct ExecutorBench {
    /// The only address that is not in the node's pod CIDRs.
    static let lostAddress = "10.244.9.9"
    let runtime = ActingRuntime()
    let client = MemoryClient()
    let root: String
    let executor: PodExecutor
    private let prober: ProbeExecutor
    private let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    private init(root: String, _ admitPod: @escaping @Sendable (NetworkedPod) async throws -> Void) throws {
        self.root = root
        var configuration = KubeletConfiguration(nodeName: "n", nodeIPs: ["127.0.0.1"])
        configuration.rootDirectory = root + "/lib"
        configuration.podLogsDirectory = root + "/pods"
        configuration.containerLogsDirectory = root + "/containers"
        configuration.makesPodCgroups = false
        configuration.resolvConf = root + "/resolv.conf"
        configuration.networkFile = root + "/network.conflist"
        configuration.isAddressLost = { $0 == ExecutorBench.lostAddress }
        configuration.resolvedConf = root + "/resolved.conf"
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        prober = try ProbeExecutor(runtime: runtime, group: group, logger: logger)
        executor = PodExecutor(
            configuration: configuration, machine: MachineFacts(), runtime: runtime, client: client, prober: prober,
            logger: logger, admitPod: admitPod)
    }

    static func with(
        admitPod: @escaping @Sendable (NetworkedPod) async throws -> Void = { _ in },
        _ body: (ExecutorBench) async throws -> Void
    ) async throws {
        try await inScratch { root in
            let bench = try ExecutorBench(root: root, admitPod)
            try await body(bench)
            try bench.executor.volumes.tearDown(uid: "u1")
            await bench.prober.shutdown()
            try await bench.group.shutdownGracefully()
        }
    }

    /// The pod as an effect sees it.
    func context(_ pod: JSON) -> PodContext {
        PodContext(
            pod: pod, spec: PodSpec(pod), ips: ["10.244.1.5"], status: [:], sandbox: nil, containerIDs: [:],
            isRemoval: false)
    }
}
