// `/stats/summary`: the node's resource usage as one JSON object, in the format of Kubernetes' `stats/v1alpha1`.
import API
import CRI
import NodeHost
import Pods

package enum StatsSummary {
    package static func json(_ stats: NodeStats, nodeName: String) -> JSON {
        let time = JSON.string(TimeText.text(stats.at))
        var node: JSON = [
            "nodeName": .string(nodeName), "startTime": .string(TimeText.text(stats.bootedAt)),
            "cpu": cpu(time, stats.cpuNanoseconds, stats.cpuRate, stats.group)
        ]
        // Kubernetes' summary has no such field. The metrics API reports it as the window.
        if stats.rateWindow > 0 { node["cpu", "windowSeconds"] = .int((stats.rateWindow + .second - 1) / .second) }
        var memory = memory(time, stats.group, limit: nil)
        memory["availableBytes"] = .int(stats.memoryAvailableBytes)
        memory["workingSetBytes"] = .int(stats.workingSetBytes)
        node["memory"] = memory
        node["io"] = ioStats(time, stats.group)
        node["swap"] = [
            "time": time, "swapAvailableBytes": .int(stats.swapFreeBytes), "swapUsageBytes": .int(stats.swapUsedBytes)
        ]
        node["network"] = network(time, stats.interfaces)
        node["fs"] = fileSystem(time, stats.nodeFS)
        node["runtime"] = ["imageFs": fileSystem(time, stats.imageFS), "containerFs": fileSystem(time, stats.imageFS)]
        node["rlimit"] = ["time": time, "maxpid": .int(stats.processesMax), "curproc": .int(stats.processes)]
        if !stats.systemContainers.isEmpty {
            node["systemContainers"] = .array(stats.systemContainers.map { cgroupStats($0, time) })
        }
        return ["node": node, "pods": .array(stats.pods.map { pod($0, stats, time) })]
    }

    private static func pod(_ pod: PodUsage, _ stats: NodeStats, _ time: JSON) -> JSON {
        var json: JSON = [
            "podRef": [
                "name": .string(pod.spec.name), "namespace": .string(pod.spec.namespace), "uid": .string(pod.spec.uid)
            ],
            "startTime": .string(TimeText.text(pod.startedAt)),
            "containers": .array(pod.containers.map { container($0, stats, time) }),
            "cpu": cpu(time, pod.cpuNanoseconds, pod.cpuRate, pod.group)
        ]
        var memory = memory(time, pod.group ?? CgroupUsage(), limit: nil)
        memory["workingSetBytes"] = .int(pod.memoryBytes)
        json["memory"] = memory
        json["io"] = ioStats(time, pod.group)
        json["swap"] = swap(time, pod.group)
        if !pod.interfaces.isEmpty { json["network"] = network(time, pod.interfaces) }
        let emptyDirs: [JSON] = pod.volumes.map { volume in
            var usage = diskUsage(time, stats.nodeFS, volume.usedBytes, volume.usedInodes)
            usage["name"] = .string(volume.name)
            return usage
        }
        let volumes: [JSON] = emptyDirs + pod.claims.map { claim($0, time) }
        if !volumes.isEmpty { json["volume"] = .array(volumes) }
        json["ephemeral-storage"] = diskUsage(time, stats.nodeFS, pod.diskBytes, nil)
        if let group = pod.group { json["process_stats"] = ["process_count": .int(group.processes)] }
        return json
    }

    private static func claim(_ claim: MountedClaim, _ time: JSON) -> JSON {
        let (usage, used) = (claim.usage, claim.usage.sample.used)
        var json = diskUsage(time, usage.sample.fileSystem, used.bytes, used.inodes)
        json["capacityBytes"] = .int(usage.sizeBytes)
        json["availableBytes"] = .int(usage.availableBytes)
        json["name"] = .string(claim.name)
        json["pvcRef"] = ["name": .string(usage.name), "namespace": .string(usage.namespace)]
        return json
    }

    private static func container(_ container: ContainerUsage, _ stats: NodeStats, _ time: JSON) -> JSON {
        var json = cgroupStats(container, time)
        json["rootfs"] = diskUsage(time, stats.imageFS, container.writableLayerBytes, container.writableLayerInodes)
        json["logs"] = diskUsage(time, stats.nodeFS, container.logBytes, nil)
        return json
    }

    /// Formats the values that come from a container's cgroup.
    private static func cgroupStats(_ container: ContainerUsage, _ time: JSON) -> JSON {
        var json: JSON = [
            "name": .string(container.name), "startTime": .string(TimeText.text(container.startedAt)),
            "cpu": cpu(time, container.group.cpuNanoseconds, container.cpuRate, container.group),
            "memory": memory(time, container.group, limit: container.limits.memoryLimitBytes)
        ]
        json["io"] = ioStats(time, container.group)
        json["swap"] = swap(time, container.group)
        return json
    }

    // MARK: parts

    private static func cpu(_ time: JSON, _ nanoseconds: Int64, _ rate: Int64?, _ group: CgroupUsage?) -> JSON {
        var json: JSON = ["time": time]
        if let rate { json["usageNanoCores"] = .int(rate) }
        json["usageCoreNanoSeconds"] = .int(nanoseconds)
        json["psi"] = pressure(group?.cpuPressure)
        return json
    }

    private static func memory(_ time: JSON, _ usage: CgroupUsage, limit: Int64?) -> JSON {
        var json: JSON = ["time": time]
        if let limit, limit > 0 { json["availableBytes"] = .int(max(0, limit &- usage.workingSetBytes)) }
        json["usageBytes"] = .int(usage.memoryBytes)
        json["workingSetBytes"] = .int(usage.workingSetBytes)
        json["rssBytes"] = .int(usage.residentBytes)
        json["pageFaults"] = .int(usage.pageFaults)
        json["majorPageFaults"] = .int(usage.majorPageFaults)
        json["psi"] = pressure(usage.memoryPressure)
        return json
    }

    /// The I/O pressure of a cgroup; nil if the kernel does not measure it.
    private static func ioStats(_ time: JSON, _ group: CgroupUsage?) -> JSON? {
        pressure(group?.diskPressure).map { ["time": time, "psi": $0] }
    }

    private static func swap(_ time: JSON, _ group: CgroupUsage?) -> JSON? {
        group.map { ["time": time, "swapUsageBytes": .int($0.swapBytes)] }
    }

    private static func pressure(_ pressure: CgroupPressure?) -> JSON? {
        func json(_ stall: CgroupPressure.Stall) -> JSON {
            [
                "total": .int(stall.microseconds), "avg10": .double(stall.averages[0]),
                "avg60": .double(stall.averages[1]), "avg300": .double(stall.averages[2])
            ]
        }
        return pressure.map { ["full": json($0.full), "some": json($0.some)] }
    }

    private static func network(_ time: JSON, _ interfaces: [InterfaceUsage]) -> JSON {
        func json(_ usage: InterfaceUsage) -> JSON {
            [
                "name": .string(usage.name), "rxBytes": .int(usage.receivedBytes),
                "rxErrors": .int(usage.receiveErrors),
                "txBytes": .int(usage.sentBytes), "txErrors": .int(usage.sendErrors)
            ]
        }
        let main = interfaces.first { $0.name == "eth0" } ?? interfaces.first
        var result = main.map(json) ?? ["name": ""]
        result["time"] = time
        result["interfaces"] = .array(interfaces.map(json))
        return result
    }

    private static func fileSystem(_ time: JSON, _ usage: FileSystemUsage) -> JSON {
        guard usage.disk.totalBytes > 0 else { return diskUsage(time, usage, usage.usedBytes, nil) }
        return diskUsage(
            time, usage, usage.usedBytes ?? (usage.disk.totalBytes - usage.disk.freeBytes),
            usage.inodes - usage.freeInodes)
    }

    /// Formats an `FsStats` object: the file system's capacity, and the bytes and inodes that one consumer uses.
    private static func diskUsage(_ time: JSON, _ system: FileSystemUsage, _ bytes: Int64?, _ inodes: Int64?) -> JSON {
        var json: JSON = ["time": time]
        // A file system without a capacity could not be measured.
        if system.disk.totalBytes > 0 {
            json["availableBytes"] = .int(system.disk.freeBytes)
            json["capacityBytes"] = .int(system.disk.totalBytes)
            json["inodesFree"] = .int(system.freeInodes)
            json["inodes"] = .int(system.inodes)
        }
        if let bytes { json["usedBytes"] = .int(bytes) }
        if let inodes { json["inodesUsed"] = .int(inodes) }
        return json
    }
}
