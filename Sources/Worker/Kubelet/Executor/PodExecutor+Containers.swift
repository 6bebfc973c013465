// Starts and stops one container: pulls the image, builds the configuration, creates the container and runs its hooks.
// Event messages match the Kubernetes kubelet's. A container is never started with an incomplete configuration.
import API
import CRI
import Logging
import NetPKI
import NodeHost
import PodStorage
import Pods
import System

extension PodExecutor {
    // MARK: start

    /// Pulls the image, builds the configuration and starts the container. `attempt` is its restart count.
    /// The last value of a `.containerFailed` outcome is the container, or nil if none was created or observed.
    func startContainer(
        _ name: String, _ attempt: UInt32, _ sandboxID: String, _ context: PodContext
    ) async -> PodOutcome {
        guard let spec = context.spec.containers.first(where: { $0.name == name }) else {
            return .startCancelled(name: name)
        }
        var settings = nodeWithHostDNS
        settings.groups = cgroupPaths(of: context.sandbox)
        var sandbox = SandboxSettings.sandbox(context.pod, attempt: context.sandbox?.metadata.attempt ?? 0, settings)
        sandbox.security.namespaces.users = users.range(of: context.spec.uid)
        // The key under which this container's images are protected from garbage collection during the start.
        let imageHolder = "\(context.spec.uid)/\(name)"
        defer { images.release(imageHolder) }
        let image: Image
        let startTime = StepStartTime()
        do throws(ImageError) {
            image = try await images.ensure(
                spec.json, context.pod, for: imageHolder, sandbox: sandbox,
                spare: SpareDigests(of: knownNode ?? [:]).image(for: spec.image, in: context.pod),
                previousReference: { await self.previousImage(name, context) }
            ) { self.recordEvent(context, name, isWarning: $0, $1, $2) }
        } catch {
            if Task.isCancelled { return .startCancelled(name: name) }
            return .containerFailed(name: name, reason: error.reason, message: error.message, nil)
        }
        if Task.isCancelled { return .startCancelled(name: name) }
        steps.record("image", "\(spec.image) for \(name)", context.pod, startTime)
        let pins = VersionPins()
        defer { release(pins) }
        let config: ContainerConfig
        do {
            config = try await containerConfig(spec, attempt, image, sandbox, pins, context)
        } catch let error as ImageError {
            if let volumeImage = error.image {
                return .imageVolumeFailed(name: name, image: volumeImage, reason: error.reason, message: error.message)
            }
            return .containerFailed(name: name, reason: error.reason, message: error.message, nil)
        } catch {
            let problem = error as? ConfigurationError
            let message = problem?.message ?? "\(error)"
            recordEvent(context, name, isWarning: true, "Failed", "Error: \(message)")
            let reason = problem?.reason ?? ConfigurationError.reasonDefault
            return .containerFailed(name: name, reason: reason, message: message, nil)
        }
        if let pod = NetworkedPod(context.pod, addresses: context.ips) {
            do { try await admitPod(pod) } catch {
                let message = "the pod's network policies are not enforced: \(error)"
                recordEvent(context, name, isWarning: true, "Failed", "Error: \(message)")
                return .containerFailed(name: name, reason: "CreateContainerError", message: message, nil)
            }
            if Task.isCancelled { return .startCancelled(name: name) }
        }
        return await launch(spec, config, sandboxID, sandbox, context)
    }

    private func release(_ pins: VersionPins) {
        do throws(FileError) { try pins.release() } catch {
            logger.warning("failed to remove an old version of a volume", metadata: ["error": "\(error)"])
        }
    }

    /// Builds the CRI configuration of a container: environment, mounts, resources and devices.
    private func containerConfig(
        _ spec: ContainerSpec, _ attempt: UInt32, _ image: Image, _ sandbox: SandboxConfig, _ pins: VersionPins,
        _ context: PodContext
    ) async throws -> ContainerConfig {
        var facts = podFacts(context)
        for reference in Environment.references(spec.json, namespace: context.spec.namespace) {
            let object: KeyedObject? = try await objects.object(reference)
            // `.some` stores a missing object as a nil value, instead of removing the key.
            facts.objects[reference] = .some(object?.bytes)
            facts.binaryKeys[reference] = object?.binaryKeys
        }
        facts.services = try await services.variables(for: context.pod)
        let ready = try await volumes.confirm(volumes(of: context.spec.uid), for: spec.json, of: context.pod, facts)
        let volumesByName = try await ready.merging(imageVolumes(spec, sandbox, context)) { $1 }
        facts.volumes = Set(volumesByName.keys)
        facts.files = try await environmentFiles(spec.json, volumesByName)
        let environment = try Environment.variables(spec.json, context.pod, facts)
        let volumeMounts = VolumeMounts(
            podDirectory: volumes.podDirectory(context.spec.uid),
            canRecurse: try await supportsRecursiveReadOnly(spec.json, context.pod), pins: pins)
        // Use a separate thread, because a host volume may be on an unresponsive network file system.
        var mounts = try await TimedFileOperation.run("mount", "the volumes of \(spec.name)", scope: context.spec.uid) {
            try volumeMounts.mounts(spec.json, volumes: volumesByName, environment: environment)
        }
        try addManagedMounts(spec, attempt, context, &mounts)
        let targetID = spec.json["targetContainerName"]?.string.flatMap { context.containerIDs[$0] }
        var config = try ContainerSettings.container(
            spec, context.pod,
            .init(
                attempt: attempt, image: image, imageName: spec.image, environment: environment, mounts: mounts,
                targetID: targetID), node)
        // Pin the container to its CPUs and NUMA nodes.
        topology.apply(to: &config.resources, context.spec.uid, spec.name)
        // Drop settings whose cgroup file does not exist, as without the memory controller. runc would fail on them.
        for file in [SwapSettings.file, ContainerSettings.oomGroupFile]
        where !cgroups.hasFile(file, cgroup(of: context)) {
            config.resources.files[file] = nil
        }
        let usesHostUsers = context.pod["spec", "hostUsers"]?.bool != false
        guard usesHostUsers || sandbox.security.namespaces.users != nil else {
            throw ConfigurationError("the pod's user namespace is not known")
        }
        // Run in the pod's user namespace, if it has one.
        config.use(sandbox.security.namespaces.users)
        config.devices += try VolumeMounts.devices(spec.json, volumes: volumesByName)
        config.add(try await devices.access(spec.name, of: context.spec.uid))
        config.namedDevices += try claims.devices(spec.json, of: context.pod)
        if !config.namedDevices.isEmpty { try await checkCDISupport() }
        return config
    }

    /// Throws if the runtime does not support CDI (Container Device Interface) devices.
    private func checkCDISupport() async throws {
        let version = try await runtime.version()
        guard !version.supportsCDIDevices else { return }
        let remedy = version.name == "containerd" ? ": install 1.7 or later" : ""
        throw ConfigurationError(
            "\(version.name) \(version.version) cannot give the container its devices (CDI)\(remedy)")
    }

    /// Returns the image reference of the container's last attempt, or nil if there is none.
    private func previousImage(_ name: String, _ context: PodContext) async -> String? {
        guard let id = context.containerIDs[name] else { return nil }
        let reference = await observeContainer(id, context.sandbox?.id ?? "")?.status.imageReference
        // Strip the prefix `docker-pullable://`, which cri-dockerd adds.
        return reference.flatMap { $0.split(separator: "://").last.map(String.init) }
    }

    /// Reads the environment files that an earlier container of the pod left in a volume.
    private func environmentFiles(
        _ container: JSON, _ volumesByName: [String: ReadyVolume]
    ) async throws -> [EnvironmentFileName: String] {
        var contents: [EnvironmentFileName: String] = [:]
        for file in Environment.files(container) {
            guard let volume = volumesByName[file.volume], !volume.path.isEmpty else { continue }
            contents[file] = try await TimedFileOperation.run("read", file.path, scope: volume.path) {
                try VolumeMounts.text(file.path, in: volume.path)
            }
        }
        return contents
    }

    /// Whether the runtime supports recursive read-only mounts. Returns false without asking if the container has none.
    private func supportsRecursiveReadOnly(_ container: JSON, _ pod: JSON) async throws -> Bool {
        let modes = (container["volumeMounts"]?.elements ?? []).compactMap { $0["recursiveReadOnly"]?.string }
        guard modes.contains(where: { $0 != "Disabled" }) else { return false }
        return try await runtime.abilities().of(try await runtimeHandler(of: pod)).supportsRecursiveReadOnlyMounts
    }

    /// Pulls the images for this container's image volumes. The kubelet mounts them itself if the runtime cannot.
    private func imageVolumes(
        _ spec: ContainerSpec, _ sandbox: SandboxConfig, _ context: PodContext
    ) async throws -> [String: ReadyVolume] {
        let names = Set((spec.json["volumeMounts"]?.elements ?? []).compactMap { $0["name"]?.string })
        let volumes = (context.pod["spec", "volumes"]?.elements ?? []).filter { $0["image"] != nil }
        guard !volumes.isEmpty else { return [:] }
        let version = try await runtime.version()
        var volumesByName: [String: ReadyVolume] = [:]
        for volume in volumes {
            guard let source = volume["image"], let name = volume["name"]?.string, names.contains(name) else {
                continue
            }
            var imageSpec: JSON = ["image": source["reference"] ?? ""]
            if let policy = source["pullPolicy"] { imageSpec["imagePullPolicy"] = policy }
            // The same key as in `startContainer`, which releases these images too.
            let holder = "\(context.spec.uid)/\(spec.name)"
            let image = try await images.ensure(imageSpec, context.pod, for: holder, sandbox: sandbox) {
                self.recordEvent(context, spec.name, isWarning: $0, $1, $2)
            }
            switch version.imageVolumes {
            case .byRuntime: volumesByName[name] = ReadyVolume(image: image.id)
            case .byKubelet: volumesByName[name] = try await mountImage(image, name, context.spec.uid)
            case .none:
                throw ConfigurationError(
                    "volume \"\(name)\" shows an image, which \(version.name) cannot mount",
                    reason: "CreateContainerError")
            }
        }
        return volumesByName
    }

    private func mountImage(
        _ image: Image, _ volume: String, _ uid: String
    ) async throws(ConfigurationError) -> ReadyVolume {
        do {
            var readyVolume = ReadyVolume(
                path: try await imageMounts.mount(image.id, volume: volume, uid: uid), isReadOnly: true,
                isRelabelled: false)
            readyVolume.isImmutable = true
            return readyVolume
        } catch {
            throw ConfigurationError(
                "volume \"\(volume)\" is an image volume that cannot be mounted: \(error)",
                reason: "CreateContainerError")
        }
    }

    /// Adds the mounts of /etc/hosts and of the file for the termination message.
    private func addManagedMounts(
        _ spec: ContainerSpec, _ attempt: UInt32, _ context: PodContext, _ mounts: inout [ContainerMount]
    ) throws(FileError) {
        let directory = volumes.podDirectory(context.spec.uid)
        try Files.makeDirectory(directory)
        if !mounts.contains(where: { $0.containerPath == "/etc/hosts" }) {
            let hostText = context.spec.isHostNetwork ? try SavedText.read(configuration.hostsFile) : ""
            let text = HostsFile.text(
                context.pod, podIPs: context.ips, hostFile: hostText, domain: configuration.clusterDomain)
            try Files.writeInPlace(Array(text.utf8), to: directory + "/etc-hosts")
            mounts.append(VolumeMounts.managedFile(directory + "/etc-hosts", at: "/etc/hosts"))
        }
        let messageFile = messages.path(podUID: context.spec.uid, container: spec.name, attempt: attempt)
        try Files.makeDirectory(Files.parent(of: messageFile))
        try Files.writeInPlace([], to: messageFile, mode: 0o666)
        let path = spec.json["terminationMessagePath"]?.string?.nonEmpty ?? ContainerSettings.terminationPathDefault
        mounts.append(VolumeMounts.managedFile(messageFile, at: ContainerPath.absolute(path)))
    }

    /// Starts the container and runs its postStart hook.
    private func launch(
        _ spec: ContainerSpec, _ config: ContainerConfig, _ sandboxID: String, _ sandbox: SandboxConfig,
        _ context: PodContext
    ) async -> PodOutcome {
        // Run the start in a separate task, so that it completes even if the pod is deleted meanwhile. An interrupted
        // start leaves a container in the runtime that cannot be removed.
        let startTask = Task { await self.createAndStart(spec, config, sandboxID, sandbox, context) }
        let id: String
        switch await startTask.value {
        case .success(let started): id = started
        case .failure(let failure): return failure.outcome
        }
        if let hook = spec.json["lifecycle", "postStart"].flatMap(ProbeAction.init), !Task.isCancelled,
            let problem = await runHook(hook, spec, id, context), !Task.isCancelled
        {
            return await stopAfterFailedPostStart(problem, spec, id, sandboxID, context)
        }
        // A separate task is not cancelled with this one, so the started container is always reported.
        let seen = await Task { await self.observeContainer(id, sandboxID) }.value
        guard let seen else {
            return .containerFailed(
                name: spec.name, reason: "RunContainerError", message: "the container is gone right after its start",
                nil)
        }
        return .containerStarted(name: spec.name, seen)
    }

    /// Creates the log directory of a pod, or of one of its containers. Symbolic links are refused, because a pod with
    /// `hostPath: /var/log` could plant them.
    func makeLogDirectory(_ podDirectory: String, _ container: String = "") throws(FileError) {
        let logsRoot = Files.parent(of: podDirectory)
        try Files.makeDirectory(logsRoot)
        _ = try TenantDirectory(logsRoot).directory(
            "\(Files.lastComponent(podDirectory))/\(container)", links: .refused, making: 0o755)
    }

    private struct StartFailure: Error { var outcome: PodOutcome }

    /// Creates and starts the container, and returns its ID.
    private func createAndStart(
        _ spec: ContainerSpec, _ config: ContainerConfig, _ sandboxID: String, _ sandbox: SandboxConfig,
        _ context: PodContext
    ) async -> Result<String, StartFailure> {
        let name = spec.name
        let id: String
        var startTime = StepStartTime()
        var pass: OpenFile?
        defer { withExtendedLifetime(pass) {} }
        do {
            pass = try await fence.enter(context.pod, client)
            try makeLogDirectory(sandbox.logDirectory, name)
            id = try await runtime.createContainer(config, sandboxID: sandboxID, sandbox: sandbox)
        } catch {
            let message = (error as? RuntimeError)?.message ?? "\(error)"
            recordEvent(context, name, isWarning: true, "Failed", "Error: \(message)")
            return .failure(
                StartFailure(
                    outcome: .containerFailed(name: name, reason: "CreateContainerError", message: message, nil)))
        }
        steps.record("container", "\(name) created", context.pod, startTime)
        recordEvent(context, name, isWarning: false, "Created", "Created container: \(name)")
        startTime = StepStartTime()
        do throws(RuntimeError) {
            try await runtime.startContainer(id)
        } catch {
            recordEvent(context, name, isWarning: true, "Failed", "Error: \(error.message)")
            let seen = await observeContainer(id, sandboxID)
            return .failure(
                StartFailure(
                    outcome: .containerFailed(name: name, reason: "RunContainerError", message: error.message, seen)))
        }
        steps.record("container", "\(name) started", context.pod, startTime)
        recordEvent(context, name, isWarning: false, "Started", "Started container \(name)")
        linkLog(id, config, sandbox, context)
        return .success(id)
    }

    private func stopAfterFailedPostStart(
        _ problem: String, _ spec: ContainerSpec, _ id: String, _ sandboxID: String, _ context: PodContext
    ) async -> PodOutcome {
        recordEvent(context, spec.name, isWarning: true, "FailedPostStartHook", "PostStartHook failed")
        recordEvent(context, spec.name, isWarning: false, "Killing", "FailedPostStartHook")
        await stop(id, graceSeconds: context.spec.graceSeconds)
        return .containerFailed(
            name: spec.name, reason: "PostStartHookError", message: problem, await observeContainer(id, sandboxID))
    }

    /// Links the log into `/var/log/containers`, where log collectors look for it.
    private func linkLog(_ id: String, _ config: ContainerConfig, _ sandbox: SandboxConfig, _ context: PodContext) {
        do throws(FileError) {
            try Files.makeDirectory(configuration.containerLogsDirectory)
            try Files.link("\(sandbox.logDirectory)/\(config.logPath)", at: logLink(id, config.name, context.spec))
        } catch {
            logger.warning("failed to create the link to a container's log", metadata: ["error": "\(error)"])
        }
    }

    /// Fetches a container's current status from the runtime. Returns nil on any error.
    func observeContainer(_ id: String, _ sandboxID: String) async -> ObservedContainer? {
        do throws(RuntimeError) { return try await observer.status(id, sandboxID: sandboxID) } catch {
            logger.debug("failed to get a container's status", metadata: ["id": "\(id)", "error": "\(error)"])
            return nil
        }
    }

    // MARK: stop

    /// The minimum time between SIGTERM and SIGKILL, even after the grace period has ended, as in Kubernetes.
    private static let graceSecondsMin: Int64 = 2

    /// Runs the preStop hook, unless it has already run, and stops the container in the rest of the grace period.
    func killContainer(
        _ name: String, _ id: String, _ graceSeconds: Int64, _ reason: KillReason, _ context: PodContext
    ) async
        -> PodOutcome
    {
        recordEvent(context, name, isWarning: false, "Killing", Self.killMessage(reason, name))
        // The event may never arrive, since probes often fail while the node is cut off.
        if case .unhealthy = reason {
            logger.notice("pod \(context.pod.namespace)/\(context.pod.name): \(Self.killMessage(reason, name))")
        }
        let startedAt = Clock.steady()
        if context.isPaused { await noteInterruption(of: id, context.spec) }
        if reason != .podEndsAfterHook { _ = await runPreStopHook(name, id, graceSeconds, context) }
        let elapsedSeconds = (Clock.steady() &- startedAt) / .second
        await stop(id, graceSeconds: max(Self.graceSecondsMin, graceSeconds - elapsedSeconds))
        return .containerKilled(name: name, id: id, await observeContainer(id, context.sandbox?.id ?? ""))
    }

    /// Runs the container's preStop hook, if it has one, for at most the grace period.
    /// The outcome is the same whether the hook succeeds or fails.
    func runPreStopHook(_ name: String, _ id: String, _ graceSeconds: Int64, _ context: PodContext) async -> PodOutcome
    {
        guard graceSeconds > 0, let spec = context.spec.containers.first(where: { $0.name == name }),
            let hook = spec.json["lifecycle", "preStop"].flatMap(ProbeAction.init)
        else { return .hookEnded(name: name) }
        if let problem = await withTimeout(seconds: graceSeconds, { await self.runHook(hook, spec, id, context) }) {
            recordEvent(context, name, isWarning: true, "FailedPreStopHook", "PreStopHook failed")
            logger.debug("preStop hook failed", metadata: ["pod": "\(context.spec.fullName)", "error": "\(problem)"])
        }
        return .hookEnded(name: name)
    }

    private static func killMessage(_ reason: KillReason, _ name: String) -> String {
        switch reason {
        case .podEnds, .podEndsAfterHook, .sandboxChanged, .allRestart: "Stopping container \(name)"
        case .unhealthy(let kind): "Container \(name) failed \(kind.rawValue.lowercased()) probe, will be restarted"
        case .definitionChanged: "Container \(name) definition changed, will be restarted"
        case .resized: "Container \(name) resize requires restart"
        }
    }

    private func stop(_ id: String, graceSeconds: Int64) async {
        do throws(RuntimeError) {
            try await runtime.stopContainer(id, timeoutSeconds: graceSeconds)
        } catch  where error.isNotFound {
            return
        } catch {
            logger.warning("failed to stop a container", metadata: ["id": "\(id)", "error": "\(error)"])
        }
    }

    /// Returns the result of `body`, or a timeout message if it takes longer than `seconds`.
    private func withTimeout(seconds: Int64, _ body: @escaping @Sendable () async -> String?) async -> String? {
        await withTaskGroup(of: String??.self) { group in
            group.addTask { .some(await body()) }
            group.addTask {
                do { try await Task.sleep(for: .seconds(seconds)) } catch { return .some(nil) }
                return .some("the hook took longer than the grace period")
            }
            let first = await group.next() ?? nil
            group.cancelAll()
            return first ?? nil
        }
    }

    // MARK: hooks and probes

    /// Runs a lifecycle hook. Returns its error message, or nil if it succeeded.
    private func runHook(
        _ hook: ProbeAction, _ spec: ContainerSpec, _ id: String, _ context: PodContext
    ) async -> String? {
        let ip = context.ips.first ?? configuration.nodeIPs.first ?? "127.0.0.1"
        let result = await prober.run(hook, container: spec.json, id: id, ip: ip, timeoutSeconds: 0)
        return [.success, .warning].contains(result.verdict) ? nil : result.message
    }

    /// Runs a probe once. A container without a probe of this kind passes.
    func probe(_ name: String, _ id: String, _ kind: ProbeKind, _ ip: String, _ context: PodContext) async -> PodOutcome
    {
        guard let spec = context.spec.containers.first(where: { $0.name == name }), let probe = spec.probe(kind) else {
            return .probed(name: name, id: id, kind: kind, isSuccess: true, message: "")
        }
        let wasPaused: Bool = fence.mayPause(context.pod)
        let result: ProbeResult = await freezer.probing(context.spec.uid, isFailure: { $0.verdict != .success }) {
            await prober.run(
                probe.action.expanded(for: spec.json), container: spec.json, id: id, ip: ip,
                timeoutSeconds: probe.timeoutSeconds)
        }
        if result.verdict == .failure, wasPaused || fence.mayPause(context.pod) {
            return .probeErrored(name: name, id: id, kind: kind, message: "the node has lost the masters")
        }
        probeCounts.count(result.verdict, kind, container: name, context.spec, now: Clock.steady())
        if result.verdict == .unknown {
            return .probeErrored(name: name, id: id, kind: kind, message: result.message)
        }
        if result.verdict == .warning {
            recordEvent(
                context, name, isWarning: true, "ProbeWarning", "\(kind.rawValue) probe warning: \(result.message)")
        }
        return .probed(
            name: name, id: id, kind: kind, isSuccess: result.verdict != .failure, message: result.message)
    }
}

extension ContainerSpec {
    func probe(_ kind: ProbeKind) -> ProbeSpec? {
        switch kind {
        case .startup: startup
        case .liveness: liveness
        case .readiness: readiness
        }
    }
}
