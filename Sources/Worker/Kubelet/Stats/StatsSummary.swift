// `/stats/summary`: the node's resource usage as one JSON object, in the format of Kubernetes' `stats/v1alpha1`.
import API
import CRI
import NodeHost
import Pods

package enum StatsSummary {
    package static func json(_ stats: NodeStats, nodeName: String) -> JSON {
        let at = JSON.string(TimeText.text(stats.at))
        var node: JSON = [
            "nodeName": .string(nodeName), "startTime": .string(TimeText.text(stats.bootedAt)),
            "cpu": cpu(at, stats.cpuNanoseconds, stats.cpuRate, stats.group)
        ]
        var memory = memory(at, stats.group, limit: nil)
        memory["availableBytes"] = .int(stats.memoryAvailableBytes)
        memory["workingSetBytes"] = .int(stats.workingSetBytes)
        node["memory"] = memory
        node["io"] = disk(at, stats.group)
        node["swap"] = [
            "time": at, "swapAvailableBytes": .int(stats.swapFreeBytes), "swapUsageBytes": .int(stats.swapUsedBytes)
        ]
        node["network"] = network(at, stats.interfaces)
        node["fs"] = fileSystem(at, stats.nodeFS)
        node["runtime"] = ["imageFs": fileSystem(at, stats.imageFS), "containerFs": fileSystem(at, stats.imageFS)]
        node["rlimit"] = ["time": at, "maxpid": .int(stats.processesMax), "curproc": .int(stats.processes)]
        if !stats.systemContainers.isEmpty {
            node["systemContainers"] = .array(stats.systemContainers.map { group($0, at) })
        }
        return ["node": node, "pods": .array(stats.pods.map { pod($0, stats, at) })]
    }

    private static func pod(_ pod: PodUsage, _ stats: NodeStats, _ at: JSON) -> JSON {
        var json: JSON = [
            "podRef": [
                "name": .string(pod.spec.name), "namespace": .string(pod.spec.namespace), "uid": .string(pod.spec.uid)
            ],
            "startTime": .string(TimeText.text(pod.startedAt)),
            "containers": .array(pod.containers.map { container($0, stats, at) }),
            "cpu": cpu(at, pod.cpuNanoseconds, pod.cpuRate, pod.group)
        ]
        var memory = memory(at, pod.group ?? GroupUsage(), limit: nil)
        memory["workingSetBytes"] = .int(pod.memoryBytes)
        json["memory"] = memory
        json["io"] = disk(at, pod.group)
        json["swap"] = swap(at, pod.group)
        if !pod.interfaces.isEmpty { json["network"] = network(at, pod.interfaces) }
        if !pod.volumes.isEmpty {
            json["volume"] = .array(
                pod.volumes.map { volume in
                    var usage = used(at, stats.nodeFS, volume.usedBytes, volume.usedInodes)
                    usage["name"] = .string(volume.name)
                    return usage
                })
        }
        json["ephemeral-storage"] = used(at, stats.nodeFS, pod.diskBytes, nil)
        if let group = pod.group { json["process_stats"] = ["process_count": .int(group.processes)] }
        return json
    }

    private static func container(_ container: ContainerUsage, _ stats: NodeStats, _ at: JSON) -> JSON {
        var json = group(container, at)
        json["rootfs"] = used(at, stats.imageFS, container.rootBytes, container.rootInodes)
        json["logs"] = used(at, stats.nodeFS, container.logBytes, nil)
        return json
    }

    /// Formats the values that come from a container's cgroup.
    private static func group(_ container: ContainerUsage, _ at: JSON) -> JSON {
        var json: JSON = [
            "name": .string(container.name), "startTime": .string(TimeText.text(container.startedAt)),
            "cpu": cpu(at, container.group.cpuNanoseconds, container.cpuRate, container.group),
            "memory": memory(at, container.group, limit: container.limits.memoryLimitBytes)
        ]
        json["io"] = disk(at, container.group)
        json["swap"] = swap(at, container.group)
        return json
    }

    // MARK: parts

    private static func cpu(_ at: JSON, _ nanoseconds: Int64, _ rate: Int64?, _ group: GroupUsage?) -> JSON {
        var json: JSON = ["time": at]
        if let rate { json["usageNanoCores"] = .int(rate) }
        json["usageCoreNanoSeconds"] = .int(nanoseconds)
        json["psi"] = pressure(group?.cpuPressure)
        return json
    }

    private static func memory(_ at: JSON, _ usage: GroupUsage, limit: Int64?) -> JSON {
        var json: JSON = ["time": at]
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
    private static func disk(_ at: JSON, _ group: GroupUsage?) -> JSON? {
        pressure(group?.diskPressure).map { ["time": at, "psi": $0] }
    }

    private static func swap(_ at: JSON, _ group: GroupUsage?) -> JSON? {
        group.map { ["time": at, "swapUsageBytes": .int($0.swapBytes)] }
    }

    private static func pressure(_ pressure: GroupPressure?) -> JSON? {
        func json(_ stall: GroupPressure.Stall) -> JSON {
            [
                "total": .int(stall.microseconds), "avg10": .double(stall.averages[0]),
                "avg60": .double(stall.averages[1]), "avg300": .double(stall.averages[2])
            ]
        }
        return pressure.map { ["full": json($0.full), "some": json($0.some)] }
    }

    private static func network(_ at: JSON, _ interfaces: [InterfaceUsage]) -> JSON {
        func json(_ usage: InterfaceUsage) -> JSON {
            [
                "name": .string(usage.name), "rxBytes": .int(usage.receivedBytes),
                "rxErrors": .int(usage.receiveErrors),
                "txBytes": .int(usage.sentBytes), "txErrors": .int(usage.sendErrors)
            ]
        }
        let main = interfaces.first { $0.name == "eth0" } ?? interfaces.first
        var result = main.map(json) ?? ["name": ""]
        result["time"] = at
        result["interfaces"] = .array(interfaces.map(json))
        return result
    }

    private static func fileSystem(_ at: JSON, _ usage: FileSystemUsage) -> JSON {
        used(
            at, usage, usage.usedBytes ?? usage.disk.totalBytes - usage.disk.freeBytes, usage.inodes - usage.freeInodes)
    }

    private static func used(_ at: JSON, _ system: FileSystemUsage, _ bytes: Int64?, _ inodes: Int64?) -> JSON {
        var json: JSON = [
            "time": at, "availableBytes": .int(system.disk.freeBytes), "capacityBytes": .int(system.disk.totalBytes)
        ]
        if let bytes { json["usedBytes"] = .int(bytes) }
        json["inodesFree"] = .int(system.freeInodes)
        json["inodes"] = .int(system.inodes)
        if let inodes { json["inodesUsed"] = .int(inodes) }
        return json
    }
}
