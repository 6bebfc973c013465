// The kubelet: creates, connects, starts and stops its components. Containers outlive it: stopping the kubelet stops no
// container, and a new kubelet adopts those that are running.
import API
import CRI
import Logging
import NIOCore
import NetHTTP
import NetPKI
import NodeHost
import PodStorage
import Pods
import Synchronization
import System

package final class Kubelet: Sendable {
    private let configuration: KubeletConfiguration
    private let executor: PodExecutor
    private let loop: KubeletLoop
    private let agent: NodeAgent
    private let housekeeping: Housekeeping
    private let eviction: EvictionLoop
    private let shutdown: ShutdownManager?
    private let source: PodSource
    private let manifestFolder: ManifestFolder?
    private let manifestURL: ManifestURL?
    private let server: HTTPServer?
    private let prober: ProbeExecutor
    /// The runtime's event stream, not Kubernetes Events. An event triggers a poll of the runtime.
    private let events: RuntimeEvents
    private let volumes: LocalVolumeCleaner
    /// A separate executor for the Lease, so that a busy kubelet still renews it in time.
    private let urgent: UrgentLoop
    private let leaseClient: any ObjectClient
    private let heartbeats: NodeLease.Heartbeats?
    private let logger: Logger
    /// Metrics of this kubelet; the worker may add its own.
    package let metrics: MetricsRegistry

    /// `events` lets the kubelet notice a container's exit at once. `onPodCIDRs` is called when the node's pod CIDRs
    /// change, `onHostPorts` when the host ports change, and `onNetworkedPods` when the pods with a network, their
    /// addresses or their labels change. `onPodAddresses` gets the addresses of the running pods. No container starts before `admitPod` has returned for its pod. The node's
    /// Lease is renewed on `urgent`, through `leaseClient` if given.
    package init(
        configuration: KubeletConfiguration, client: any ObjectClient, runtime: any ContainerRuntime,
        group: any EventLoopGroup,
        logger: Logger, metrics: MetricsRegistry = MetricsRegistry(), events: RuntimeEvents? = nil,
        urgent: UrgentLoop = UrgentLoop(), leaseClient: (any ObjectClient)? = nil,
        heartbeats: NodeLease.Heartbeats? = nil, fence: FenceGate = FenceGate(),
        trials: @escaping @Sendable () -> TrialReport? = { nil },
        onPodCIDRs: @escaping @Sendable ([String]) -> Void = { _ in },
        onHostPorts: @escaping @Sendable ([HostPort]) -> Void = { _ in },
        onNetworkedPods: @escaping @Sendable ([NetworkedPod]) -> Void = { _ in },
        onPodAddresses: @escaping @Sendable (Set<IPAddress>) -> Void = { _ in },
        admitPod: @escaping @Sendable (NetworkedPod) async throws -> Void = { _ in }
    ) throws(PKIError) {
        // Use a separate connection for runtime events, because their stream stays open as long as the kubelet runs.
        let connection = RuntimeClient.connect(endpoint: configuration.runtimeEndpoint, group: group)
        self.events = events ?? RuntimeEvents(channel: connection.channel, logger: logger)
        self.configuration = configuration
        (self.urgent, self.leaseClient, self.heartbeats) = (urgent, leaseClient ?? client, heartbeats)
        self.logger = logger
        self.metrics = metrics
        var facts = MachineFacts.read(rootDirectory: configuration.rootDirectory)
        facts.reserve(
            configuration.limits, processors: configuration.reservedProcessors, configuration.evictionThresholds)
        facts.setMemory(
            .read(configuration.topology.systemDirectory), reserved: configuration.topology.reservedMemory)
        prober = try ProbeExecutor(runtime: runtime, group: group, logger: logger)
        let executor = PodExecutor(
            configuration: configuration, machine: facts, runtime: runtime, client: client, prober: prober,
            logger: logger, fence: fence, admitPod: admitPod)
        let loop = KubeletLoop(
            executor: executor, relistEvery: configuration.relistEvery, logger: logger, onHostPorts: onHostPorts,
            onNetworkedPods: onNetworkedPods, onPodAddresses: onPodAddresses)
        volumes = LocalVolumeCleaner(configuration, client: client, store: executor.volumes.local, logger: logger)
        self.executor = executor
        self.loop = loop
        let stats = StatsCollector(executor: executor, loop: loop, logger: logger)
        let housekeeping = Housekeeping(executor: executor, loop: loop, logger: logger)
        let eviction = EvictionLoop(
            executor: executor, loop: loop, stats: stats, housekeeping: housekeeping, logger: logger)
        self.housekeeping = housekeeping
        self.eviction = eviction
        shutdown = configuration.shutdown.map {
            ShutdownManager($0, logind: configuration.logind, executor: executor, loop: loop, logger: logger)
        }
        agent = NodeAgent(
            configuration: configuration, facts: facts, client: client, runtime: runtime, groups: executor.cgroupDriver,
            polledAt: { loop.polledAt }, pressures: { eviction.pressures },
            devices: { executor.devices.counts }, volumesInUse: { executor.driverVolumes.inUse },
            isShuttingDown: { loop.isShuttingDown }, events: executor.events, logger: logger,
            onNode: { executor.cache(node: $0) }, onPodCIDRs: onPodCIDRs,
            trials: { [shutdown] in
                trials()?.adding(
                    start: executor.startOutcome, pulls: executor.pullOutcome, shutdown: shutdown?.outcome,
                    loop.occupancy)
            })
        KubeletMetrics.register(in: metrics, loop: loop, nodeName: configuration.nodeName)
        BuildMetrics.register(metrics, labels: ProgramBuild.metricLabels(of: configuration.build))
        ProcessMetrics.register(metrics)
        source = PodSource(client: client, nodeName: configuration.nodeName, logger: logger) { loop.submit($0) }
        manifestFolder = configuration.staticPodDirectory.map { path in
            ManifestFolder(path: path, nodeName: configuration.nodeName, logger: logger) {
                loop.submit(.manifests($0, .file))
            }
        }
        manifestURL =
            if let url = configuration.staticPodURL {
                try ManifestURL(url: url, nodeName: configuration.nodeName, group: group, logger: logger) {
                    loop.submit(.manifests($0, .http))
                }
            } else { nil }
        server = configuration.serverTLS.map { tls in
            let http = HTTPServerConfiguration(host: configuration.listenHost, port: configuration.port, tls: tls)
            let service = KubeletService(
                executor: executor, loop: loop, stats: stats, metrics: metrics, group: group, logger: logger)
            return HTTPServer(configuration: http, service: service, group: group, logger: logger)
        }
    }

    /// Runs until the task is cancelled or `stop` is called. Throws when the server's port cannot be bound.
    package func run() async throws {
        try Files.makeDirectory(configuration.rootDirectory, mode: 0o750)
        protectFromOOMKiller()
        executor.driverVolumes.restore()
        if let server { _ = try await server.start() }
        let health = configuration.healthPort.map { [loop] in HealthPort(port: $0) { loop.polledAt } }
        let healthServer = await health?.start(group: prober.group, logger: logger)
        logger.info("kubelet started", metadata: ["node": "\(configuration.nodeName)"])
        await withTaskGroup(of: Void.self) { group in
            let components: [@Sendable () async -> Void] = [
                source.run, agent.run, housekeeping.run, eviction.run, executor.devices.run, executor.drivers.run,
                volumes.run, executor.transfers.removeLeftovers,
                SpareImageKeeper(executor: executor, pressures: { [eviction] in eviction.pressures }, logger: logger)
                    .run
            ]
            group.addTask { [executor] in await executor.images.restore() }
            if agent.reportsTrials { group.addTask { [executor] in await executor.keepTryingStarts() } }
            if let shutdown { group.addTask { await shutdown.run() } }
            group.addTask { [self] in
                await PodShutdown(executor: executor, loop: loop, logger: logger).obey(configuration.pauseOrders)
            }
            if let manifestFolder { group.addTask { await manifestFolder.run() } }
            if let manifestURL { group.addTask { await manifestURL.run() } }
            let resources = PodResources(executor: executor, loop: loop, group: prober.group, logger: logger)
            group.addTask { await resources.run() }
            for component in components {
                group.addTask { await component() }
            }
            group.addTask { [loop, events, executor] in
                await events.run { notice in
                    executor.pace.withLock { $0.note(notice, now: Clock.steady(), pod: executor.observer.pod) }
                    loop.requestPoll()
                }
            }
            group.addTask(executorPreference: urgent) { await self.renewLease() }
            // The loop ends when `stop` is called or the task is cancelled. All other components then stop too.
            await loop.run()
            group.cancelAll()
        }
        await server?.stop(grace: .seconds(1))
        await healthServer?.stop(grace: .seconds(1))
        await prober.shutdown()
    }

    private func renewLease() async {
        var lease = NodeLease(
            configuration, client: leaseClient, logger: logger, fence: executor.fence.agent, heartbeats: heartbeats
        ) { [urgent] in
            try await urgent.pause(for: .nanoseconds($0))
        }
        // The agent asks the runtime before it reads the Node, and the first heartbeat must not wait for a hung one.
        var firstUID: String = ""
        do throws(StatusError) {
            firstUID = try await leaseClient.get(.nodes, namespace: nil, name: configuration.nodeName).uid
        } catch {
            logger.debug("heartbeats wait for the node's registration", metadata: ["error": "\(error)"])
        }
        await lease.run { [agent, firstUID] in agent.nodeUID.isEmpty ? firstUID : agent.nodeUID }
    }

    /// Sets the kubelet's OOM score, as in Kubernetes. Only the kubelet evicts pods, so the kernel must kill it last.
    private func protectFromOOMKiller() {
        do throws(FileError) { try Files.set("/proc/self/oom_score_adj", "-999") } catch {
            logger.debug("failed to set the kubelet's OOM score", metadata: ["error": "\(error)"])
        }
    }

    package var isShuttingDown: Bool { loop.isShuttingDown }

    /// Ends `run`; containers keep running.
    package func stop() { loop.stop() }

    /// Drops cached service account tokens that the key `keyID` did not sign. Returns whether there were any.
    package func dropTokens(ofOthersThan keyID: String) -> Bool { executor.tokens.drop(ofOthersThan: keyID) }
}
