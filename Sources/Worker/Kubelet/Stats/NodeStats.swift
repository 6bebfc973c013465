// A snapshot of the resource usage of the node, its pods and their containers. `StatsCollector` fills it; metrics, the
// summary API and eviction read it. An unknown value is nil.
import CRI
import NodeHost
import Pods

package struct InterfaceUsage: Sendable, Equatable {
    package var name: String
    package var receivedBytes: Int64 = 0
    var receivedPackets: Int64 = 0
    var receiveErrors: Int64 = 0
    var receiveDrops: Int64 = 0
    package var sentBytes: Int64 = 0
    var sentPackets: Int64 = 0
    var sendErrors: Int64 = 0
    var sendDrops: Int64 = 0

    /// Parses `/proc/<pid>/net/dev`, omitting the loopback interface.
    package static func parse(_ text: String) -> [InterfaceUsage] {
        text.split(separator: "\n").compactMap { line in
            guard let colon = line.firstIndex(of: ":") else { return nil }
            let name = String(line[..<colon].drop { $0 == " " })
            let values = line[line.index(after: colon)...].split(separator: " ").map { Int64($0) ?? 0 }
            // Eight columns about received traffic come first, then those about sent traffic.
            guard name != "lo", values.count >= 12 else { return nil }
            return InterfaceUsage(
                name: name, receivedBytes: values[0], receivedPackets: values[1], receiveErrors: values[2],
                receiveDrops: values[3], sentBytes: values[8], sentPackets: values[9], sendErrors: values[10],
                sendDrops: values[11])
        }
    }
}

package struct ContainerUsage: Sendable {
    package var name: String
    package var id: String
    /// The path of the container's cgroup; empty if it has none.
    package var cgroupPath = ""
    package var image = ""
    package var startedAt: Nanoseconds = 0
    /// The usage of the container's cgroup.
    package var group = CgroupUsage()
    /// The recent CPU usage in billionths of a core.
    package var cpuRate: Int64?
    /// The disk usage of the container's writable layer.
    package var writableLayerBytes: Int64?
    var writableLayerInodes: Int64?
    package var logBytes: Int64?
    package var limits = ContainerResources()

    package init(name: String, id: String) {
        self.name = name
        self.id = id
    }
}

package struct VolumeUsage: Sendable, Equatable {
    package var name: String
    package var usedBytes: Int64
    package var usedInodes: Int64
    /// Whether the volume is an emptyDir in memory or huge pages.
    var isMemory: Bool
    /// When the measurement began, by the steady clock.
    var measuredAt: Nanoseconds

    package init(
        name: String, usedBytes: Int64, usedInodes: Int64, isMemory: Bool = false, measuredAt: Nanoseconds = 0
    ) {
        self.measuredAt = measuredAt
        self.name = name
        self.usedBytes = usedBytes
        self.usedInodes = usedInodes
        self.isMemory = isMemory
    }
}

package struct PodUsage: Sendable {
    package var spec: PodSpec
    /// The path of the pod's cgroup, relative to the cgroup root.
    package var cgroupPath: String
    package var startedAt: Nanoseconds
    /// The usage of the pod's cgroup, which includes all containers and the sandbox.
    package var group: CgroupUsage?
    package var cpuRate: Int64?
    package var sandbox: ContainerUsage?
    package var interfaces: [InterfaceUsage] = []
    package var containers: [ContainerUsage] = []
    /// The emptyDir volumes.
    package var volumes: [VolumeUsage] = []
    /// The claims of the class `local`.
    package var claims: [MountedClaim] = []
    /// Whether one of these lists lacks a volume, because its usage is not known.
    package var hasUnmeasuredVolume: Bool = false
    /// By device, the deleted files that its processes hold open. They are measured only while that disk is short.
    package var unlinked: [UInt64: DirectoryUsage] = [:]
    /// How often each container has ended for lack of memory, by its name.
    package var memoryKills: [String: Int64] = [:]
    /// False for a pod that has finished or is already being stopped.
    package var isEvictable = true

    package init(spec: PodSpec, cgroupPath: String, startedAt: Nanoseconds) {
        self.spec = spec
        self.cgroupPath = cgroupPath
        self.startedAt = startedAt
    }

    /// The pod's ephemeral storage usage: writable layers, logs, and volumes that are not in memory.
    package var diskBytes: Int64 {
        containers.reduce(0) { $0 &+ ($1.writableLayerBytes ?? 0) &+ ($1.logBytes ?? 0) }
            &+ volumes.reduce(0) { $0 &+ ($1.isMemory ? 0 : $1.usedBytes) }
    }
    package var memoryBytes: Int64 {
        group?.workingSetBytes ?? containers.reduce(0) { $0 &+ $1.group.workingSetBytes }
    }
}

/// The capacity and usage of a file system that pods or images use.
package struct FileSystemUsage: Sendable, Equatable {
    package var disk = Disk(totalBytes: 0, freeBytes: 0)
    package var inodes: Int64 = 0
    package var freeInodes: Int64 = 0
    /// The device number, which tells file systems apart.
    package var device: UInt64 = 0
    /// The bytes that the runtime's images use on this file system; nil if that is not measured.
    package var usedBytes: Int64?
    package init() {}
}

package struct NodeStats: Sendable {
    /// The wall-clock time of the measurement.
    package var at: Nanoseconds = 0
    package var facts = MachineFacts()
    package var cpuNanoseconds: Int64 = 0
    package var cpuRate: Int64?
    /// All CPU rates were measured within this time before `at`.
    package var rateWindow: Nanoseconds = 0
    package var memoryAvailableBytes: Int64 = 0
    package var swapFreeBytes: Int64 = 0
    /// The usage of the root cgroup.
    package var group = CgroupUsage()
    package var interfaces: [InterfaceUsage] = []
    /// The usage of the QoS classes' cgroups, by path.
    package var classes: [(path: String, usage: CgroupUsage)] = []
    /// The usage of the parent cgroup of all pods (named `pods`) and of the worker's own cgroup (named `kubelet`).
    package var systemContainers: [ContainerUsage] = []
    package var nodeFS = FileSystemUsage()
    package var imageFS = FileSystemUsage()
    package var processes: Int64 = 0
    package var processesMax: Int64 = 0
    var bootedAt: Nanoseconds = 0
    package var pods: [PodUsage] = []
    /// The claims of the class `local` on this node, including those that have had a pod and now have none.
    package var claims: [ClaimUsage] = []
    package init() {}

    package var workingSetBytes: Int64 { max(0, facts.memoryBytes &- memoryAvailableBytes) }
    var swapUsedBytes: Int64 { max(0, facts.swapBytes &- swapFreeBytes) }
}
