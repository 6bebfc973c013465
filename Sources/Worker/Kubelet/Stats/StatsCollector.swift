// Collects the resource usage of this node's pods, from cgroups, network namespaces, the runtime (for writable layers)
// and the disk. One collection serves all requests until a second after its end. `VolumeMeter` measures the volumes.
// A figure that cannot be read is never reported as 0: the collection fails, and nothing is decided from it.
import API
import CRI
import Glibc
import Logging
import NodeHost
import PodStorage
import Pods
import Polling
import Synchronization
import System

package final class StatsCollector: Sendable {
    private static let cacheTTL: Nanoseconds = .second
    /// The minimum time between the two samples of a rate.
    private static let rateWindow: Nanoseconds = .seconds(5)

    private struct Sample {
        var cpuNanoseconds: Int64
        var at: Nanoseconds
    }
    private struct State {
        var last: (result: Result<NodeStats, RuntimeError>, endedAt: Nanoseconds)?
        /// The last CPU sample of each cgroup, from which the next rate is computed.
        var samples: [String: Sample] = [:]
        /// The last computed CPU rate of each cgroup in nanocores, by path.
        var rates: [String: (nanocores: Int64, since: Nanoseconds)] = [:]
        /// The `/dev` name of each device number.
        var deviceNames: [String: String] = [:]
    }

    private let executor: PodExecutor
    private let loop: KubeletLoop
    private let logger: Logger
    private let state = Mutex(State())
    private let turn: AsyncSemaphore = AsyncSemaphore(1)
    let meter: VolumeMeter

    package init(executor: PodExecutor, loop: KubeletLoop, logger: Logger) {
        self.executor = executor
        self.loop = loop
        self.logger = logger
        meter = VolumeMeter(
            rootDirectory: executor.configuration.rootDirectory, client: executor.client, logger: logger)
    }

    /// The pods that have had a sandbox, with their volumes.
    func podsWithVolumes() async -> [ClaimMetrics.Pod] {
        let lives = await loop.query { pods in pods.uids.compactMap { pods.life($0) } } ?? []
        return lives.filter { $0.newestSandbox != nil }.map {
            ClaimMetrics.Pod($0.pod, executor.volumes(of: $0.spec.uid))
        }
    }

    /// The running or the recent collection. Its failure is shared too, so that requests do not wait in turn for a
    /// runtime that is silent.
    package func collect() async throws(RuntimeError) -> NodeStats {
        await turn.acquire()
        defer { turn.release() }
        if let last = state.withLock({ $0.last }), Clock.steady() &- last.endedAt < Self.cacheTTL {
            return try last.result.get()
        }
        // In a task of its own, because a client that leaves must not cancel it for the others.
        let result: Result<NodeStats, RuntimeError> = await Task {
            do throws(RuntimeError) { return .success(try await collectAgain()) } catch { return .failure(error) }
        }.value
        state.withLock { $0.last = (result, Clock.steady()) }
        return try result.get()
    }

    /// Collects for this caller alone, so that no figure is older than the call.
    func collectAgain() async throws(RuntimeError) -> NodeStats {
        meter.learn(executor.volumes.local.takeOpened())
        await meter.update(await podsWithVolumes())
        let unlinked: UnlinkedFiles = await meter.unlinkedFiles()
        let now = Clock.steady()
        // The runtime's statistics by container ID, mainly for the size of the writable layers.
        let layers = Dictionary(
            try await executor.runtime.containerStats().map { ($0.id, $0) }, uniquingKeysWith: { $1 })
        let podStates = await loop.query { pods in pods.uids.compactMap { pods.life($0) } } ?? []
        var stats = NodeStats()
        stats.at = Clock.now()
        stats.facts = executor.machine
        do throws(FileError) {
            try readNode(&stats, now)
            stats.systemContainers = try systemContainers(since: stats.bootedAt, now)
            for life in podStates where life.newestSandbox != nil {
                var pod = try usage(of: life, layers, now)
                meter.fill(&pod, of: ClaimMetrics.Pod(life.pod, executor.volumes(of: life.spec.uid)))
                pod.unlinked = unlinked.usage(ofCgroups: pod.containers.map(\.id))
                pod.memoryKills = loop.counts.memoryKills.counts(of: life.spec.uid)
                pod.isEvictable = !life.isEnding && !life.isFinished
                stats.pods.append(pod)
            }
        } catch {
            // Code 2 is the gRPC status UNKNOWN.
            throw RuntimeError(code: 2, message: "cannot measure the node: \(error)")
        }
        stats.claims = meter.claims.known
        stats.imageFS = await imageFileSystem(stats.nodeFS)
        stats.rateWindow = now &- (state.withLock { $0.rates.values.map(\.since).min() } ?? now)
        // Keep cached values only for the cgroups and pods that still exist.
        let podPaths = stats.pods.flatMap { pod in [pod.cgroupPath] + pod.containers.map(\.cgroupPath) }
        let paths = Set(podPaths + stats.systemContainers.map(\.cgroupPath) + ["/"])
        state.withLock { state in
            state.samples = state.samples.filter { paths.contains($0.key) }
            state.rates = state.rates.filter { paths.contains($0.key) }
        }
        return stats
    }

    // MARK: the node

    private func readNode(_ stats: inout NodeStats, _ now: Nanoseconds) throws(FileError) {
        stats.group = withDeviceNames(try executor.cgroups.usage("/") ?? CgroupUsage())
        // The fields are user, nice, system, idle, iowait, irq, softirq and steal, in hundredths of a second.
        let fields = try Self.kernelText("/proc/stat").prefix { $0 != "\n" }.split(separator: " ").compactMap {
            Int64($0)
        }
        let (idle, ioWait, fieldCount) = (3, 4, 8)
        let nanosecondsPerTick: Int64 = 10_000_000
        let busy = fields.enumerated().filter { $0.offset != idle && $0.offset != ioWait && $0.offset < fieldCount }
        stats.cpuNanoseconds = busy.reduce(Int64(0)) { $0 &+ $1.element } &* nanosecondsPerTick
        stats.cpuRate = cpuRate("/", stats.cpuNanoseconds, now)
        let memory = try Self.kernelText("/proc/meminfo")
        guard let available = MachineFacts.memory("MemAvailable:", in: memory) else {
            throw FileError("find MemAvailable in", "/proc/meminfo", ENODATA)
        }
        stats.memoryAvailableBytes = available
        stats.swapFreeBytes = MachineFacts.memory("SwapFree:", in: memory) ?? stats.facts.swapBytes
        stats.interfaces = InterfaceUsage.parse(try Self.kernelText("/proc/net/dev"))
        // `cgroupPaths(of: nil)` is the layout of the current cgroup driver, rather than that of a sandbox.
        for quality in [QualityOfService.guaranteed, .burstable, .bestEffort] {
            let path = executor.cgroupPaths(of: nil).path(of: quality)
            if let usage = try executor.cgroups.usage(path) { stats.classes.append((path, withDeviceNames(usage))) }
        }
        stats.nodeFS = FileSystemUsage(at: executor.configuration.rootDirectory)
        // The fourth field of /proc/loadavg is `running/total` tasks.
        let load = try Self.kernelText("/proc/loadavg").split(separator: " ")
        stats.processes = load.count > 3 ? load[3].split(separator: "/").last.flatMap { Int64($0) } ?? 0 : 0
        stats.processesMax = Int64(try Self.kernelText("/proc/sys/kernel/pid_max").prefix { $0 != "\n" }) ?? 0
        let uptime = try Self.kernelText("/proc/uptime").split(separator: ".").first.flatMap { Int64($0) } ?? 0
        stats.bootedAt = stats.at &- .seconds(uptime)
    }

    /// Reads the worker's own cgroup and the parent cgroup of all pods. Both survive a restart of the worker, so their
    /// start time is the machine's boot time.
    private func systemContainers(since bootedAt: Nanoseconds, _ now: Nanoseconds) throws(FileError) -> [ContainerUsage]
    {
        let cgroups = executor.cgroups
        func read(_ name: String, _ path: String?) throws(FileError) -> ContainerUsage? {
            guard let path, let group = try cgroups.usage(path) else { return nil }
            var usage = ContainerUsage(name: name, id: "")
            (usage.cgroupPath, usage.group, usage.startedAt) = (path, group, bootedAt)
            usage.cpuRate = cpuRate(path, group.cpuNanoseconds, now)
            return usage
        }
        let top = executor.cgroupPaths(of: nil).top
        var pods = try read("pods", top)
        let capacity = executor.machine.memoryBytes
        let limit = try cgroups.memoryLimit(top)
        pods?.limits.memoryLimitBytes = min(limit ?? capacity, capacity)
        let own = try read("kubelet", cgroups.group(listedIn: try Self.kernelText("/proc/self/cgroup")))
        return [own, pods].compactMap(\.self)
    }

    /// A file of /proc; empty if this kernel lacks it.
    private static func kernelText(_ path: String) throws(FileError) -> String {
        do throws(FileError) { return try Files.text(path, limit: 64 << 10) } catch {
            guard error.isMissing else { throw error }
            return ""
        }
    }

    private func imageFileSystem(_ nodeFS: FileSystemUsage) async -> FileSystemUsage {
        do throws(RuntimeError) {
            guard let fileSystem = try await executor.runtime.imageFilesystems().first else { return nodeFS }
            var usage = FileSystemUsage(at: fileSystem.mountpoint)
            if usage.disk.totalBytes == 0 { usage = nodeFS }
            usage.usedBytes = Int64(clamping: fileSystem.usedBytes)
            return usage
        } catch {
            logger.debug("failed to get the usage of the image file system", metadata: ["error": "\(error)"])
            // The images may be on another disk, so the node's figures must not stand in.
            return FileSystemUsage()
        }
    }

    /// Returns a cgroup's CPU usage since its previous sample, in nanocores. If that sample is too recent, it returns
    /// the previous rate.
    private func cpuRate(_ path: String, _ nanoseconds: Int64, _ now: Nanoseconds) -> Int64? {
        state.withLock { state in
            guard let old = state.samples[path], nanoseconds >= old.cpuNanoseconds else {
                state.samples[path] = Sample(cpuNanoseconds: nanoseconds, at: now)
                return nil
            }
            let time = now &- old.at
            guard time >= Self.rateWindow else { return state.rates[path]?.nanocores }
            let rate = Int64(Double(nanoseconds &- old.cpuNanoseconds) * 1e9 / Double(time))
            state.samples[path] = Sample(cpuNanoseconds: nanoseconds, at: now)
            state.rates[path] = (rate, old.at)
            return rate
        }
    }

    // MARK: pods

    private func usage(
        of life: PodLife, _ layers: [String: ContainerStats], _ now: Nanoseconds
    ) throws(FileError) -> PodUsage {
        let path = executor.cgroupPaths(of: life.newestSandbox).path(of: life.pod)
        var pod = PodUsage(spec: life.spec, cgroupPath: path, startedAt: life.acceptedAt)
        pod.group = try executor.cgroups.usage(path).map(withDeviceNames)
        if let group = pod.group { pod.cpuRate = cpuRate(path, group.cpuNanoseconds, now) }
        if let sandbox = life.readySandbox {
            var usage = ContainerUsage(name: "POD", id: sandbox.id)
            usage.image = executor.configuration.sandboxImage
            usage.startedAt = sandbox.createdAt
            usage.cgroupPath = executor.cgroups.group(of: sandbox.id, in: path)
            usage.group = withDeviceNames(try executor.cgroups.usage(usage.cgroupPath) ?? CgroupUsage())
            pod.sandbox = usage
        }
        for container in life.containers where container.isRunning {
            guard let status = container.current?.status else { continue }
            var usage = ContainerUsage(name: container.spec.name, id: status.id)
            usage.image = status.image.nonEmpty ?? container.spec.image
            usage.startedAt = status.startedAt
            usage.limits = Resources.container(container.spec.json, life.pod, nodeMemoryBytes: 0)
            let layer = layers[status.id]
            usage.cgroupPath = executor.cgroups.group(of: status.id, in: path)
            usage.group = try executor.cgroups.usage(usage.cgroupPath).map(withDeviceNames) ?? CgroupUsage(layer)
            usage.cpuRate = cpuRate(usage.cgroupPath, usage.group.cpuNanoseconds, now)
            usage.writableLayerBytes = layer.map { Int64(clamping: $0.filesystemBytes) }
            usage.writableLayerInodes = layer.map { Int64(clamping: $0.filesystemInodes) }
            usage.logBytes = Self.logBytes(status)
            pod.containers.append(usage)
        }
        if !life.spec.isHostNetwork { pod.interfaces = interfaces(of: pod) }
        return pod
    }

    /// Reads the pod's network counters through any of its processes. With CRI-O, the sandbox itself has no process.
    private func interfaces(of pod: PodUsage) -> [InterfaceUsage] {
        let groups = ([pod.sandbox].compactMap(\.self) + pod.containers).map(\.cgroupPath)
        for group in groups {
            guard let process = executor.cgroups.firstProcess(group) else { continue }
            // The process may have ended meanwhile. The counters are then left out.
            do throws(FileError) { return InterfaceUsage.parse(try Self.kernelText("/proc/\(process)/net/dev")) } catch
            { continue }
        }
        return []
    }

    /// The size of the log and its rotated files. With Docker, the size of the file that the log links to.
    private static func logBytes(_ status: ContainerStatus) -> Int64? {
        let path = status.logPath
        guard !path.isEmpty else { return nil }
        do throws(FileError) {
            let folder = try LogFile.folder(of: path)
            guard folder.readLink(Files.lastComponent(path)) != nil else {
                return try DirectoryUsage.measure(folder).bytes
            }
            return try LogFile.open(path, of: status.id).status?.size
        } catch { return nil }
    }

    /// Replaces the disks' device numbers with the `/dev` names that dashboards expect.
    private func withDeviceNames(_ usage: CgroupUsage) -> CgroupUsage {
        var result = usage
        for i in result.disks.indices {
            let number = result.disks[i].device
            result.disks[i].device = state.withLock { state in
                if let name = state.deviceNames[number] { return name }
                let name =
                    Files.readLink("/sys/dev/block/" + number).map { "/dev/" + Files.lastComponent($0) } ?? number
                state.deviceNames[number] = name
                return name
            }
        }
        return result
    }
}

extension FileSystemUsage {
    /// The usage of the file system at `path`; without a capacity, which means unknown, if it cannot be read.
    init(at path: String) {
        self.init()
        guard let fileSystem = FileSystemStats.read(path), let status = Files.status(path) else { return }
        device = status.device
        disk = fileSystem.disk
        inodes = fileSystem.inodes
        freeInodes = fileSystem.freeInodes
    }
}

extension CgroupUsage {
    /// The usage that the runtime reports, as a fallback if a container's cgroup is not at the expected path.
    init(_ stats: ContainerStats?) {
        self.init()
        cpuNanoseconds = stats?.cpuNanoseconds ?? 0
        memoryBytes = stats?.workingSetBytes ?? 0
    }
}
