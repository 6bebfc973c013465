// Executes the actions that `PodLife` decides on. Each action becomes calls to the runtime, the file system and the
// API, and ends in one outcome. The executor makes no decisions; its only state is the paths of the volumes that it
// created.
import API
import CRI
import Logging
import NetPKI
import NodeHost
import PodStorage
import Pods
import Synchronization
import System

package final class PodExecutor: Sendable {
    let configuration: KubeletConfiguration
    /// The node's settings without `hostDNS`. Use `nodeWithHostDNS` where DNS matters.
    let node: NodeSettings
    let runtime: any ContainerRuntime
    let client: any ObjectClient
    let observer: RuntimeObserver
    let pace: Mutex<PollPace> = Mutex(PollPace())
    package let volumes: PodVolumes
    /// The registered CSI drivers. `driverVolumes` manages their volumes.
    package let drivers: DriverRegistry
    package let driverVolumes: DriverVolumes
    /// One file for each pod of this kubelet, with its allocated resources, which is read after a restart.
    package let records: PodRecords
    let imageMounts: ImageMounts
    package let devices: DevicePlugins
    /// Assigns exclusive CPUs, memory and devices to containers.
    package let topology: NodeTopology
    /// Prepares and releases the devices of ResourceClaims.
    package let claims: PodClaims
    /// The ConfigMaps and Secrets that pods use.
    let objects: ObjectCache
    let services: ServiceSource
    let tokens: TokenSource
    let bundles: TrustBundles
    let certificates: PodCertificates
    package let images: ImageSource
    package let users: UserNamespaces
    let cgroups: Cgroups
    let freezer: PodFreezer
    let transfers: VolumeTransfers
    /// Determines the paths of the pods' cgroups, according to the runtime's cgroup driver.
    package let cgroupDriver: CgroupDriverTracker
    let prober: ProbeExecutor
    let probeCounts = ProbeCounts()
    let messages: TerminationMessages
    let events: EventRecorder
    /// The timed steps of each pod's start, for `/steps/UID`.
    package let steps: StepLog
    let operationMetrics = OperationMetrics()
    let logger: Logger
    let machine: MachineFacts
    let fence: FenceGate
    /// Waits until the pod's NetworkPolicies are enforced.
    let admitPod: @Sendable (NetworkedPod) async throws -> Void
    /// The metadata and spec of this node's Node object, as last read.
    private let cachedNode = Mutex<JSON?>(nil)
    /// The prepared volumes, by pod UID and volume name.
    private let readyVolumes = Mutex<[String: [String: ReadyVolume]]>([:])
    let qosCgroups: QoSCgroups
    let starts: Mutex<StartLedger> = Mutex(StartLedger())

    package init(
        configuration: KubeletConfiguration, machine: MachineFacts, runtime: any ContainerRuntime,
        client: any ObjectClient,
        prober: ProbeExecutor, logger: Logger, fence: FenceGate = FenceGate(),
        admitPod: @escaping @Sendable (NetworkedPod) async throws -> Void = { _ in }
    ) {
        (self.admitPod, self.fence) = (admitPod, fence)
        self.configuration = configuration
        self.machine = machine
        self.runtime = runtime
        self.client = client
        self.prober = prober
        self.logger = logger
        steps = StepLog(nodeName: configuration.nodeName, tracer: configuration.tracer, metrics: operationMetrics)
        let cgroups = Cgroups(mount: configuration.cgroupMount, units: configuration.systemd)
        (self.cgroups, freezer) = (cgroups, PodFreezer(cgroups, configuration, logger: logger))
        cgroupDriver = CgroupDriverTracker(
            root: configuration.cgroupRoot, configuration.driverDetection, runtime: runtime)
        node = Self.settings(configuration, machine, hasVersion2: cgroups.isVersion2)
        messages = TerminationMessages(rootDirectory: configuration.rootDirectory)
        observer = RuntimeObserver(runtime: runtime, nodeName: configuration.nodeName, messages: messages)
        objects = ObjectCache(client: client)
        tokens = TokenSource(client: client)
        services = ServiceSource(client: client)
        images = ImageSource(
            runtime: runtime, objects: objects, pulled: PulledImages(rootDirectory: configuration.rootDirectory),
            nodeConfiguration: configuration.registryLoginFile ?? configuration.rootDirectory + "/config.json",
            plugins: CredentialPlugins(
                configuration.credentialPlugins, directory: configuration.credentialPluginDirectory,
                programs: configuration.programs, logger: logger), pullsMax: configuration.imagePullsMax,
            abilities: NodeAbilities(path: configuration.rootDirectory + "/abilities", logger: logger),
            logger: logger)
        let sysfsDirectory = configuration.topology.systemDirectory
        let cpus = configuration.reservedProcessors.map { reserved in
            ExclusiveCPUs(
                CPULedger(.read(sysfsDirectory), reserved: reserved.numbers),
                rootDirectory: configuration.rootDirectory,
                runtime: runtime, nodeName: configuration.nodeName, logger: logger)
        }
        users = UserNamespaces(rootDirectory: configuration.rootDirectory, ids: configuration.userIDs, logger: logger)
        let claimDrivers = ClaimDrivers(
            nodeName: configuration.nodeName, client: client, group: prober.group, logger: logger)
        claims = PodClaims(
            rootDirectory: configuration.rootDirectory, client: client, drivers: claimDrivers, logger: logger)
        devices = DevicePlugins(rootDirectory: configuration.rootDirectory, group: prober.group, logger: logger)
        drivers = DriverRegistry(
            configuration, client: client, claims: claimDrivers, devices: devices, group: prober.group, logger: logger)
        driverVolumes = DriverVolumes(
            configuration, registry: drivers, client: client, objects: objects, tokens: tokens, logger: logger)
        let events = EventRecorder(
            component: "kubelet", host: configuration.nodeName, retryPause: EventRecorder.workerRetryPause
        ) { Clock.now() / 1_000_000 }
        self.events = events
        bundles = TrustBundles(client: client)
        certificates = PodCertificates(client: client, nodeName: configuration.nodeName) { pod, reason, message in
            events.record(ObjectReference(pod), warning: true, reason: reason, message: message, through: client)
        }
        volumes = PodVolumes(
            rootDirectory: configuration.rootDirectory, client: client,
            files: VolumeFiles(objects: objects, tokens: tokens, bundles: bundles, certificates: certificates),
            programs: configuration.programs, drivers: driverVolumes, times: operationMetrics)
        transfers = VolumeTransfers(configuration, store: volumes.local, freezer: freezer, logger: logger)
        topology = NodeTopology(
            configuration.topology, machine: .read(sysfsDirectory), cpus: cpus, devices: devices,
            rootDirectory: configuration.rootDirectory, logger: logger)
        imageMounts = ImageMounts(runtime: runtime, rootDirectory: configuration.rootDirectory)
        records = PodRecords(rootDirectory: configuration.rootDirectory, nodeName: configuration.nodeName)
        qosCgroups = QoSCgroups(cgroups: cgroups, machine: machine)
        evacuateRootCgroup()
    }

    private func evacuateRootCgroup() {
        for problem in cgroups.evacuateRootCgroup() {
            logger.warning(
                "failed to move processes out of the root cgroup; pods get no resource limits",
                metadata: ["error": "\(problem)"])
        }
    }

    private static func settings(
        _ configuration: KubeletConfiguration, _ machine: MachineFacts, hasVersion2: Bool
    ) -> NodeSettings {
        var node = NodeSettings()
        node.nodeName = configuration.nodeName
        node.clusterDNS = configuration.clusterDNS
        node.clusterDomain = configuration.clusterDomain
        node.podLogsDirectory = configuration.podLogsDirectory
        node.groups.root = configuration.cgroupRoot
        node.oomKillsAllProcesses = hasVersion2 && !configuration.endsSingleProcesses
        node.memoryBytes = machine.memoryBytes
        node.hugePages = machine.hugePages.filter { $0.value > 0 }
        node.swapBytes = hasVersion2 && machine.swapBytes > 0 ? machine.swapBytes : nil
        node.swapBehavior = configuration.swapBehavior
        node.hasSeccompDefault = configuration.hasSeccompDefault
        node.throttlingPaths = machine.throttlingPaths
        return node
    }

    /// The node's settings with the current content of resolv.conf. If that lists only a local stub resolver, which
    /// pods cannot reach, the resolver's upstream servers are used.
    var nodeWithHostDNS: NodeSettings {
        var node = node
        do throws(FileError) {
            let primary = DNSSettings(resolvConf: try SavedText.read(configuration.resolvConf))
            let path = configuration.resolvedConf
            let upstream =
                primary.isLocalStub && Files.exists(path) ? DNSSettings(resolvConf: try SavedText.read(path)) : primary
            node.hostDNS = upstream.servers.isEmpty ? primary : upstream
        } catch {
            logger.warning("failed to read the host's resolver configuration", metadata: ["error": "\(error)"])
        }
        return node
    }

    /// The node's resources and features, against which new pods are admitted.
    var room: NodeAdmissionInfo {
        var room = NodeAdmissionInfo()
        room.allowedSysctls = configuration.allowedSysctls
        room.allocatable = NodeObject.allocatable(machine)
        room.podsMax = configuration.limits.podsMax
        room.hasAppArmor = machine.hasAppArmor
        room.hasExclusiveCPUs = topology.cpus != nil
        room.hasExclusiveMemory = topology.memory != nil
        room.settings = node
        return room
    }

    /// Returns the runtime's pods, which are those of the last poll while `pace` allows that. Only one poll may run at a
    /// time.
    func poll() async throws(RuntimeError) -> [String: ObservedPod] {
        let began: Nanoseconds = Clock.steady()
        if let scope = pace.withLock({ $0.beginPoll(now: began) }) { try await askRuntime(about: scope, began: began) }
        return observer.pods.mapValues { observed in
            var pod = observed
            pod.hasLostAddress = pod.ips.contains(where: configuration.isAddressLost)
            return pod
        }
    }

    /// Lets the probes and the metrics know how long the runtime takes, also if it does not answer.
    private func askRuntime(about scope: PollPace.Scope, began: Nanoseconds) async throws(RuntimeError) {
        prober.stalls.pollStarted(now: began)
        defer {
            prober.stalls.pollEnded(now: Clock.steady())
            operationMetrics.recordPoll(since: began)
        }
        try await observer.poll(scope)
        let pods: [String: ObservedPod] = observer.pods
        pace.withLock { $0.recordAnswer(to: scope, began: began) { pods[$0] != nil } }
    }

    /// Performs one action and returns its outcome.
    package func run(_ action: PodAction, _ context: PodContext) async -> PodOutcome {
        let startTime = StepStartTime()
        pace.withLock { $0.beginAction(of: context.spec.uid) }
        let isEnding: Bool? = Self.endsContainers(action)
        if let isEnding { await freezer.beginStep(of: context.spec.uid, isEnding: isEnding) }
        let outcome = await perform(action, context)
        if isEnding != nil { freezer.endStep(of: context.spec.uid) }
        pace.withLock { $0.end(action, of: context.spec.uid, now: Clock.steady()) }
        steps.record(outcome, context, startTime)
        noteForTrials(outcome, context)
        operationMetrics.recordAction(action, since: startTime.steady)
        return outcome
    }

    /// Nil for an action that a paused pod does not hinder.
    private static func endsContainers(_ action: PodAction) -> Bool? {
        switch action {
        case .runSandbox, .startContainer, .resize, .removeContainer, .removeSandbox: false
        case .killContainer, .callHook, .stopSandbox, .release, .cleanUp, .removeLeftoverSandboxes: true
        case .prepare, .refreshVolumes, .probe, .deleteFromAPI, .event, .cancelStart: nil
        }
    }

    private func perform(_ action: PodAction, _ context: PodContext) async -> PodOutcome {
        switch action {
        case .prepare: return await prepare(context)
        case .refreshVolumes: return await refreshVolumes(context)
        case .runSandbox(let attempt): return await runSandbox(attempt, context)
        case .stopSandbox(let id): return await stopSandbox(id)
        case .removeSandbox(let id): return await removeSandbox(id)
        case .startContainer(let name, let attempt, let sandboxID):
            return await startContainer(name, attempt, sandboxID, context)
        case .killContainer(let name, let id, let grace, let reason):
            return await killContainer(name, id, grace, reason, context)
        case .callHook(let name, let id, let grace): return await runPreStopHook(name, id, grace, context)
        case .removeContainer(let name, let id): return await removeContainer(name, id, context.spec)
        case .resize(let updates): return await resize(updates, context)
        case .probe(let name, let id, let kind, let ip): return await probe(name, id, kind, ip, context)
        case .release: return await release(context)
        case .cleanUp: return await cleanUp(context)
        case .removeLeftoverSandboxes: return await removeLeftoverSandboxes(context)
        case .deleteFromAPI: return await PodStatusWriter(client: client).finish(context)
        case .event(let isWarning, let reason, let message, let container):
            recordEvent(context, container, isWarning: isWarning, reason, message)
            return .none
        // `KubeletLoop` handles this action itself, by cancelling the task of the start.
        case .cancelStart: return .none
        }
    }

    /// Records an event about a pod or one of its containers.
    func recordEvent(_ context: PodContext, _ container: String?, isWarning: Bool, _ reason: String, _ message: String)
    {
        // Skip a pod that did not come from the API, because there is no object for the event to refer to.
        guard context.pod["status"] != nil || !context.pod.resourceVersion.isEmpty else { return }
        var path = ""
        if let container {
            let kind = context.spec.containers.first { $0.name == container }?.kind
            let field = kind == .app ? "containers" : (kind == .ephemeral ? "ephemeralContainers" : "initContainers")
            path = "spec.\(field){\(container)}"
        }
        events.record(
            ObjectReference(context.pod, fieldPath: path), warning: isWarning, reason: reason, message: message,
            through: client)
    }

    // MARK: preparation

    /// Returns the values about the node and the pod that the downward API exposes.
    func podFacts(_ context: PodContext) -> PodFacts {
        var facts = PodFacts()
        facts.nodeName = configuration.nodeName
        facts.hostIPs = configuration.nodeIPs
        facts.podIPs = context.ips
        let allocatable = NodeObject.allocatable(machine)
        facts.allocatableMilliCPU = allocatable.milliCPU
        facts.allocatableMemoryBytes = allocatable.memoryBytes
        facts.allocatableEphemeralBytes = allocatable.storageBytes
        return facts
    }

    /// Caches the Node's metadata and spec for `placementRefusal`.
    package func cache(node: JSON) {
        cachedNode.withLock { $0 = ["metadata": node["metadata"] ?? [:], "spec": node["spec"] ?? [:]] }
    }

    /// The metadata and spec of the Node as last read; nil before the first read.
    var knownNode: JSON? { cachedNode.withLock { $0 } }

    var spareImages: SpareImages { SpareImages(of: cachedNode.withLock { $0 } ?? [:]) }

    /// Checks a new pod's node affinity and tolerations against the Node, and returns the reason to reject it, if any.
    /// The cached Node may be stale, so it is read again before a pod is rejected.
    private func placementRefusal(_ context: PodContext) async -> PodRefusal? {
        guard context.sandbox == nil, context.pod["status", "startTime"] == nil,
            let cached = cachedNode.withLock({ $0 }), let refusal = PodAdmission.placement(context.pod, cached)
        else { return nil }
        do throws(StatusError) {
            let node = try await client.get(.nodes, namespace: nil, name: configuration.nodeName)
            cache(node: node)
            return PodAdmission.placement(context.pod, node)
        } catch {
            logger.info("failed to read the Node", metadata: ["error": "\(error)"])
            return refusal
        }
    }

    /// Does all that must precede the sandbox: admission, exclusive resources, the cgroup, claims and volumes.
    private func prepare(_ context: PodContext) async -> PodOutcome {
        if let refusal = await placementRefusal(context) { return .refused(refusal) }
        do {
            if SandboxSettings.hasStrictGroups(context.pod["spec"] ?? .null),
                try await !runtime.abilities().hasStrictGroups
            {
                return .refused(
                    PodRefusal(
                        reason: "SupplementalGroupsPolicyNotSupported",
                        message: "SupplementalGroupsPolicy=Strict is not supported in this node"))
            }
            // Write on a separate thread, because syncing the file blocks.
            try await TimedFileOperation.run("note", context.spec.fullName) { [records] in
                try records.write(context.spec.uid, PodAllocation(context.pod))
            }
            do {
                try await topology.assign(context.spec, isNew: context.sandbox == nil)
            } catch let error as PodRefusalError {
                return .refused(error.refusal)
            }
            let paths = try await context.sandbox == nil ? cgroupDriver.current() : cgroupPaths(of: context.sandbox)
            try await createCgroup(context, paths)
            do { try await claims.prepare(context.pod) } catch {
                return .claimsFailed(message: (error as? VolumeError)?.message ?? "\(error)")
            }
            let pass: OpenFile? = try await fence.enter(context.pod, client)
            defer { withExtendedLifetime(pass) {} }
            let ready = try await volumes.prepare(context.pod, podFacts(context), only: context.spec.usedVolumes)
            try fence.didMount(context.spec.uid)
            readyVolumes.withLock { $0[context.spec.uid] = ready }
            return .prepared
        } catch let error as VolumeError where error.isElsewhere {
            return .refused(PodRefusal(reason: "VolumeMoved", message: error.message))
        } catch {
            return .prepareFailed(message: (error as? VolumeError)?.message ?? "\(error)")
        }
    }

    /// The pod's prepared volumes, by name. The property `volumes` is the component that prepares them.
    func volumes(of uid: String) -> [String: ReadyVolume] { readyVolumes.withLock { $0[uid] ?? [:] } }

    func dropCachedState(_ uid: String) {
        readyVolumes.withLock { $0[uid] = nil }
        tokens.forget(podUID: uid)
        certificates.forget(podUID: uid)
    }

    private func refreshVolumes(_ context: PodContext) async -> PodOutcome {
        for problem in await volumes.refresh(context.pod, podFacts(context)) {
            if let reason = problem.eventReason { recordEvent(context, nil, isWarning: true, reason, problem.message) }
            logger.warning(
                "failed to update a volume",
                metadata: ["pod": "\(context.spec.fullName)", "error": "\(problem.message)"])
        }
        return .refreshed
    }

    // MARK: sandbox

    func runSandbox(_ attempt: UInt32, _ context: PodContext) async -> PodOutcome {
        do {
            _ = try await fence.enter(context.pod, client)
            let handler = try await runtimeHandler(of: context.pod)
            if let problem = SandboxSettings.hostnameProblem(context.pod, domain: node.clusterDomain) {
                return .sandboxFailed(message: problem)
            }
            var settings = nodeWithHostDNS
            settings.groups = try await cgroupPathsForNewSandbox(context)
            var config = SandboxSettings.sandbox(context.pod, attempt: attempt, settings)
            // Fail if no ID range is available, because a pod with `hostUsers: false` must never run without a user
            // namespace.
            if context.pod["spec", "hostUsers"]?.bool == false {
                config.security.namespaces.users = try users.assign(
                    context.spec.uid, handler: handler, try await runtime.abilities())
            }
            try makeLogDirectory(config.logDirectory)
            try warnIfBandwidthUnsupported(context)
            for warning in SandboxSettings.dnsWarnings(context.pod, settings) {
                recordEvent(context, nil, isWarning: true, "DNSConfigForming", warning)
            }
            warnOfMissingPullSecrets(context)
            let id = try await startSandbox(config, handler: handler)
            let status = try await runtime.sandboxStatus(id)
            // The runtime may still use the CNI configuration of an earlier pod CIDR.
            if let lost = status.ips.first(where: configuration.isAddressLost) {
                try await runtime.stopSandbox(id)
                try await runtime.removeSandbox(id)
                return .sandboxFailed(message: "its address \(lost) is not in a pod CIDR of this node")
            }
            var sandbox = Sandbox()
            sandbox.id = id
            sandbox.metadata = config.metadata
            sandbox.annotations = config.annotations
            sandbox.createdAt = status.createdAt
            sandbox.isReady = status.isReady
            return .sandboxStarted(sandbox, ips: status.ips)
        } catch let error as RuntimeError {
            return .sandboxFailed(message: error.rpcDescription)
        } catch {
            return .sandboxFailed(message: "\(error)")
        }
    }

    /// Records a warning if the pod has a bandwidth annotation but the CNI configuration lacks the `bandwidth` plugin.
    /// Tern's configuration has that plugin only if an operator has added it.
    private func warnIfBandwidthUnsupported(_ context: PodContext) throws {
        let keys = ["kubernetes.io/ingress-bandwidth", "kubernetes.io/egress-bandwidth"]
        guard let key = keys.first(where: { context.pod.annotations[$0] != nil }), let file = configuration.networkFile,
            Files.exists(file), try !Files.text(file).contains("\"bandwidth\"")
        else { return }
        let message = "the annotation \(key) has no effect: \(file) on this node has no plugin \"bandwidth\""
        recordEvent(context, nil, isWarning: true, "BandwidthNotLimited", message)
    }

    /// Reads the pod's pull secrets in a task of its own, because a pod whose images are here needs no master to start.
    private func warnOfMissingPullSecrets(_ context: PodContext) {
        let references: [JSON] = context.pod["spec", "imagePullSecrets"]?.elements ?? []
        let names: [String] = references.compactMap { $0["name"]?.string?.nonEmpty }
        guard !names.isEmpty else { return }
        Task {
            var missing: [String] = []
            for name in names {
                do throws(StatusError) {
                    if try await objects.get(ObjectName(.secret, context.spec.namespace, name)) == nil {
                        missing.append(name)
                    }
                } catch { missing.append(name) }
            }
            guard !missing.isEmpty else { return }
            recordEvent(
                context, nil, isWarning: true, "FailedToRetrieveImagePullSecret",
                "Unable to retrieve some image pull secrets (\(missing.joined(separator: ", "))); "
                    + "attempting to pull the image may not succeed.")
        }
    }

    /// Starts a sandbox and reports the result to the cgroup driver detection. Only the default handler's results are
    /// reported, because other handlers may use a different driver.
    private func startSandbox(_ config: SandboxConfig, handler: String) async throws(RuntimeError) -> String {
        do throws(RuntimeError) {
            let id = try await runtime.runSandbox(config, handler: handler)
            if handler.isEmpty { cgroupDriver.recordSandboxSuccess() }
            return id
        } catch {
            if handler.isEmpty { cgroupDriver.recordSandboxError(error.message, group: config.cgroupParent) }
            throw error
        }
    }

    /// Returns the handler of the pod's RuntimeClass, or an empty string for the default handler.
    func runtimeHandler(of pod: JSON) async throws(StatusError) -> String {
        guard let name = pod["spec", "runtimeClassName"]?.string?.nonEmpty else { return "" }
        let resource = GroupVersionResource("node.k8s.io", "v1", "runtimeclasses")
        let runtimeClass = try await client.get(resource, namespace: nil, name: name)
        return runtimeClass["handler"]?.string ?? ""
    }
}
