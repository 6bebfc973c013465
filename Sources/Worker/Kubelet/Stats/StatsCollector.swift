// Collects the resource usage of this node's pods, from cgroups, network namespaces, the runtime (for writable layers)
// and the disk. One collection serves all callers for a second. A slow user volume must never block a caller.
import API
import CRI
import Logging
import NodeHost
import PodStorage
import Pods
import Synchronization
import System

package final class StatsCollector: Sendable {
    private static let freshFor: Nanoseconds = .second
    /// The minimum time between the two samples of a rate.
    private static let rateOver: Nanoseconds = .seconds(5)
    /// How long the usage of volumes is cached, because measuring it loads the disk.
    private static let volumesFreshFor: Nanoseconds = .seconds(60)

    private struct Sample {
        var cpuNanoseconds: Int64
        var at: Nanoseconds
    }
    private struct State {
        var last: (stats: NodeStats, at: Nanoseconds)?
        /// The last CPU sample of each cgroup, from which the next rate is computed.
        var samples: [String: Sample] = [:]
        var rates: [String: Int64] = [:]
        var volumes: [String: (usage: [VolumeUsage], at: Nanoseconds)] = [:]
        var disks: [String: String] = [:]
    }

    private let executor: PodExecutor
    private let loop: KubeletLoop
    private let logger: Logger
    private let state = Mutex(State())

    package init(executor: PodExecutor, loop: KubeletLoop, logger: Logger) {
        self.executor = executor
        self.loop = loop
        self.logger = logger
    }

    package func collect() async throws(RuntimeError) -> NodeStats {
        let now = Clock.steady()
        if let last = state.withLock({ $0.last }), now &- last.at < Self.freshFor { return last.stats }
        let layers = Dictionary(
            try await executor.runtime.containerStats().map { ($0.id, $0) }, uniquingKeysWith: { $1 })
        let lives = await loop.ask { pods in pods.uids.compactMap { pods.life($0) } } ?? []
        var stats = NodeStats()
        stats.at = Clock.now()
        stats.facts = executor.machine
        readNode(&stats, now)
        stats.systemContainers = systemContainers(since: stats.bootedAt, now)
        stats.imageFS = await imageFileSystem(stats.nodeFS)
        for life in lives where life.newestSandbox != nil {
            var pod = usage(of: life, layers, now)
            pod.volumes = await volumes(of: life, now)
            stats.pods.append(pod)
        }
        let (finished, paths) = (
            stats,
            Set(
                stats.pods.flatMap { pod in
                    [pod.groupPath] + pod.containers.map(\.groupPath)
                } + stats.systemContainers.map(\.groupPath) + ["/"])
        )
        let uids = Set(lives.map(\.spec.uid))
        state.withLock { state in
            state.last = (finished, now)
            state.samples = state.samples.filter { paths.contains($0.key) }
            state.rates = state.rates.filter { paths.contains($0.key) }
            state.volumes = state.volumes.filter { uids.contains($0.key) }
        }
        return finished
    }

    // MARK: the node

    private func readNode(_ stats: inout NodeStats, _ now: Nanoseconds) {
        stats.group = named(executor.cgroups.usage("/") ?? GroupUsage())
        // The fields are user, nice, system, idle, iowait, irq, softirq and steal, in hundredths of a second.
        let fields = MachineFacts.line("/proc/stat").split(separator: " ").dropFirst().compactMap { Int64($0) }
        let busy = fields.enumerated().filter { $0.offset != 3 && $0.offset != 4 && $0.offset < 8 }
        stats.cpuNanoseconds = busy.reduce(Int64(0)) { $0 &+ $1.element } &* 10_000_000
        stats.cpuRate = rate("/", stats.cpuNanoseconds, now)
        stats.memoryAvailableBytes = MachineFacts.memory("MemAvailable:") ?? 0
        stats.swapFreeBytes = MachineFacts.memory("SwapFree:") ?? 0
        stats.interfaces = InterfaceUsage.parse(Self.text("/proc/net/dev"))
        for quality in [QualityOfService.guaranteed, .burstable, .bestEffort] {
            let path = executor.groups(of: nil).path(of: quality)
            if let usage = executor.cgroups.usage(path) { stats.classes.append((path, named(usage))) }
        }
        stats.nodeFS = FileSystemUsage(at: executor.configuration.rootDirectory)
        let load = Self.text("/proc/loadavg").split(separator: " ")
        stats.processes = load.count > 3 ? load[3].split(separator: "/").last.flatMap { Int64($0) } ?? 0 : 0
        stats.processesMax = Int64(MachineFacts.line("/proc/sys/kernel/pid_max")) ?? 0
        let uptime = Self.text("/proc/uptime").split(separator: ".").first.flatMap { Int64($0) } ?? 0
        stats.bootedAt = stats.at &- .seconds(uptime)
    }

    /// Reads the worker's own cgroup and the parent cgroup of all pods. Both survive a restart of the worker, so their
    /// start time is the machine's boot time.
    private func systemContainers(since bootedAt: Nanoseconds, _ now: Nanoseconds) -> [ContainerUsage] {
        let cgroups = executor.cgroups
        func read(_ name: String, _ path: String?) -> ContainerUsage? {
            guard let path, let group = cgroups.usage(path) else { return nil }
            var usage = ContainerUsage(name: name, id: "")
            (usage.groupPath, usage.group, usage.startedAt) = (path, group, bootedAt)
            usage.cpuRate = rate(path, group.cpuNanoseconds, now)
            return usage
        }
        let top = executor.groups(of: nil).top
        var pods = read("pods", top)
        let capacity = executor.machine.memoryBytes
        pods?.limits.memoryLimitBytes = min(cgroups.memoryLimit(top) ?? capacity, capacity)
        return [read("kubelet", cgroups.group(listedIn: Self.text("/proc/self/cgroup"))), pods].compactMap(\.self)
    }

    private static func text(_ path: String) -> String {
        do throws(FileError) { return try Files.text(path, limit: 64 << 10) } catch { return "" }
    }

    private func imageFileSystem(_ nodeFS: FileSystemUsage) async -> FileSystemUsage {
        do throws(RuntimeError) {
            guard let found = try await executor.runtime.imageFilesystems().first else { return nodeFS }
            var usage = FileSystemUsage(at: found.mountpoint)
            if usage.disk.totalBytes == 0 { usage = nodeFS }
            usage.usedBytes = Int64(clamping: found.usedBytes)
            return usage
        } catch {
            logger.debug("no figures about images", metadata: ["error": "\(error)"])
            return nodeFS
        }
    }

    /// Returns a cgroup's CPU usage since its previous sample, in nanocores. If that sample is too recent, it returns
    /// the previous rate.
    private func rate(_ path: String, _ nanoseconds: Int64, _ now: Nanoseconds) -> Int64? {
        state.withLock { state in
            guard let old = state.samples[path], nanoseconds >= old.cpuNanoseconds else {
                state.samples[path] = Sample(cpuNanoseconds: nanoseconds, at: now)
                return nil
            }
            let time = now &- old.at
            guard time >= Self.rateOver else { return state.rates[path] }
            let rate = Int64(Double(nanoseconds &- old.cpuNanoseconds) * 1e9 / Double(time))
            state.samples[path] = Sample(cpuNanoseconds: nanoseconds, at: now)
            state.rates[path] = rate
            return rate
        }
    }

    // MARK: pods

    private func usage(of life: PodLife, _ layers: [String: ContainerStats], _ now: Nanoseconds) -> PodUsage {
        let path = executor.groups(of: life.newestSandbox).path(of: life.pod)
        var pod = PodUsage(spec: life.spec, groupPath: path, startedAt: life.acceptedAt)
        pod.group = executor.cgroups.usage(path).map(named)
        if let group = pod.group { pod.cpuRate = rate(path, group.cpuNanoseconds, now) }
        if let sandbox = life.readySandbox {
            var usage = ContainerUsage(name: "POD", id: sandbox.id)
            usage.image = executor.configuration.sandboxImage
            usage.startedAt = sandbox.createdAt
            usage.groupPath = executor.cgroups.group(of: sandbox.id, in: path)
            usage.group = named(executor.cgroups.usage(usage.groupPath) ?? GroupUsage())
            pod.sandbox = usage
        }
        for container in life.containers where container.isRunning {
            guard let status = container.current?.status else { continue }
            var usage = ContainerUsage(name: container.spec.name, id: status.id)
            usage.image = status.image.nonEmpty ?? container.spec.image
            usage.startedAt = status.startedAt
            usage.limits = Resources.container(container.spec.json, life.pod, nodeMemoryBytes: 0)
            let layer = layers[status.id]
            usage.groupPath = executor.cgroups.group(of: status.id, in: path)
            usage.group = executor.cgroups.usage(usage.groupPath).map(named) ?? GroupUsage(layer)
            usage.cpuRate = rate(usage.groupPath, usage.group.cpuNanoseconds, now)
            usage.rootBytes = layer.map { Int64(clamping: $0.filesystemBytes) }
            usage.rootInodes = layer.map { Int64(clamping: $0.filesystemInodes) }
            usage.logBytes = Self.logBytes(status)
            pod.containers.append(usage)
        }
        if !life.spec.isHostNetwork { pod.interfaces = interfaces(of: pod) }
        return pod
    }

    /// Reads the pod's network counters through any of its processes. With CRI-O, the sandbox itself has no process.
    private func interfaces(of pod: PodUsage) -> [InterfaceUsage] {
        let groups = ([pod.sandbox].compactMap(\.self) + pod.containers).map(\.groupPath)
        for group in groups {
            guard let process = executor.cgroups.firstProcess(group) else { continue }
            return InterfaceUsage.parse(Self.text("/proc/\(process)/net/dev"))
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
    private func named(_ usage: GroupUsage) -> GroupUsage {
        var result = usage
        for i in result.disks.indices {
            let number = result.disks[i].device
            result.disks[i].device = state.withLock { state in
                if let name = state.disks[number] { return name }
                let name =
                    Files.readLink("/sys/dev/block/" + number).map { "/dev/" + Files.lastComponent($0) } ?? number
                state.disks[number] = name
                return name
            }
        }
        return result
    }

    private func volumes(of life: PodLife, _ now: Nanoseconds) async -> [VolumeUsage] {
        let empty = (life.pod["spec", "volumes"]?.elements ?? []).filter { $0["emptyDir"] != nil }
        guard !empty.isEmpty else { return [] }
        let uid = life.spec.uid
        if let known = state.withLock({ $0.volumes[uid] }), now &- known.at < Self.volumesFreshFor {
            return known.usage
        }
        let ready = executor.volumes(of: uid)
        let wanted = empty.compactMap { volume -> (String, String, Bool)? in
            let name = volume["name"]?.string ?? ""
            return ready[name].map { (name, $0.path, volume["emptyDir", "medium"]?.string == "Memory") }
        }
        do {
            let usage = try await TimedFileOperation.run("measure", "the volumes of \(life.spec.fullName)") {
                try wanted.map { name, path, isMemory in
                    let used = try DirectoryUsage.measure(path)
                    return VolumeUsage(name: name, usedBytes: used.bytes, usedInodes: used.inodes, isMemory: isMemory)
                }
            }
            state.withLock { $0.volumes[uid] = (usage, now) }
            return usage
        } catch {
            logger.debug("volumes are not measured", metadata: ["pod": "\(life.spec.fullName)", "error": "\(error)"])
            return []
        }
    }
}

extension FileSystemUsage {
    /// The usage of the file system at `path`; all zero if it cannot be read.
    init(at path: String) {
        self.init()
        guard let found = FileSystemRoom.read(path) else { return }
        disk = found.disk
        inodes = found.inodes
        freeInodes = found.freeInodes
    }
}

extension GroupUsage {
    /// The usage that the runtime reports, as a fallback if a container's cgroup is not at the expected path.
    init(_ stats: ContainerStats?) {
        self.init()
        cpuNanoseconds = stats?.cpuNanoseconds ?? 0
        memoryBytes = stats?.workingSetBytes ?? 0
    }
}
