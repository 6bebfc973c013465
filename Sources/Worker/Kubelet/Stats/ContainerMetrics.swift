// `/metrics/cadvisor`: cgroup metrics with cAdvisor's names and labels, which Kubernetes dashboards expect. `id` is the
// cgroup path and `name` the container ID. As with containerd, `container` is empty for parent cgroups and for the
// sandbox, which has the pod's network metrics.
import CRI
import NodeHost
import Pods

package enum ContainerMetrics {
    /// One cgroup's data, and the labels that all its series share.
    private struct Row {
        var labels: [(String, String)]
        var usage: CgroupUsage
        var startedAt: Nanoseconds?
        var interfaces: [InterfaceUsage] = []
        var limits: ContainerResources?
        var fileSystem: FileSystemUsage?
    }

    package static func text(_ stats: NodeStats) -> String {
        let rows = rows(stats)
        var text = MetricsText()
        addMachine(stats, &text)
        addSpec(rows, &text)
        for metric in counters + gauges {
            let samples: [MetricsText.Sample] = rows.map { row in
                let labels = MetricsText.labels(row.labels + metric.labels)
                let value = metric.value(row.usage)
                return metric.isTime ? .init(labels, seconds: value, at: stats.at) : .init(labels, value, at: stats.at)
            }
            let lasting: [MetricsText.Sample] = metric.name == memoryKillsName ? memoryKills(stats) : []
            text.add(metric.name, metric.kind, metric.help, samples + lasting)
        }
        addThrottling(rows, stats.at, &text)
        addPageFaults(rows, stats.at, &text)
        addPressure(rows, stats.at, &text)
        addDisks(rows, stats, &text)
        addNetwork(rows, stats.at, &text)
        return text.text
    }

    // MARK: rows

    private static func rows(_ stats: NodeStats) -> [Row] {
        var rows = [Row(labels: labels(id: "/"), usage: stats.group, startedAt: stats.bootedAt)]
        rows[0].interfaces = stats.interfaces
        rows[0].fileSystem = stats.nodeFS
        rows += stats.classes.map { Row(labels: labels(id: $0.path), usage: $0.usage) }
        for pod in stats.pods {
            let podName = (pod.spec.namespace, pod.spec.name)
            if let usage = pod.group {
                rows.append(
                    Row(labels: labels(id: pod.cgroupPath, pod: podName), usage: usage, startedAt: pod.startedAt))
            }
            if let sandbox = pod.sandbox {
                var row = row(sandbox, pod, podName, label: "")
                row.interfaces = pod.interfaces
                rows.append(row)
            }
            rows += pod.containers.map { container in
                var row = row(container, pod, podName)
                row.limits = container.limits
                return row
            }
        }
        return rows
    }

    /// Builds a container's row. `podName` is the namespace and the name. `label` overrides the `container` label.
    private static func row(
        _ container: ContainerUsage, _ pod: PodUsage, _ podName: (String, String), label: String? = nil
    ) -> Row {
        Row(
            labels: labels(
                id: container.cgroupPath, pod: podName, container: label ?? container.name, image: container.image,
                name: container.id),
            usage: container.group, startedAt: container.startedAt)
    }

    private static func labels(
        id: String, pod: (namespace: String, name: String) = ("", ""), container: String = "", image: String = "",
        name: String = ""
    ) -> [(String, String)] {
        [
            ("id", id), ("namespace", pod.namespace), ("pod", pod.name), ("container", container), ("image", image),
            ("name", name)
        ]
    }

    // MARK: metrics of every cgroup

    private struct Metric: Sendable {
        var name: String
        var kind: MetricsText.Kind
        var help: String
        var labels: [(String, String)] = []
        /// Whether the value is in nanoseconds and must be written as seconds.
        var isTime = false
        var value: @Sendable (CgroupUsage) -> Int64
    }

    private static let counters: [Metric] = [
        Metric(
            name: "container_cpu_usage_seconds_total", kind: .counter, help: "CPU time used.",
            labels: [("cpu", "total")], isTime: true, value: { $0.cpuNanoseconds }),
        Metric(
            name: "container_cpu_user_seconds_total", kind: .counter, help: "CPU time used by programs.", isTime: true,
            value: { $0.userNanoseconds }),
        Metric(
            name: "container_cpu_system_seconds_total", kind: .counter, help: "CPU time used by the kernel.",
            isTime: true, value: { $0.systemNanoseconds }),
        Metric(
            name: "container_memory_failcnt", kind: .counter, help: "How often the memory limit was hit.",
            value: { $0.memoryFailures }),
        Metric(
            name: memoryKillsName, kind: .counter, help: "Processes killed for lack of memory.",
            value: { $0.outOfMemoryKills })
    ]

    private static let gauges: [Metric] = [
        gauge("container_memory_working_set_bytes", "Memory that cannot be taken back.") { $0.workingSetBytes },
        gauge("container_memory_usage_bytes", "Memory in use, caches included.") { $0.memoryBytes },
        gauge("container_memory_max_usage_bytes", "The most memory that was ever in use.") { $0.peakMemoryBytes },
        gauge("container_memory_rss", "Anonymous memory and swap cache.") { $0.residentBytes },
        gauge("container_memory_cache", "Page cache.") { $0.cacheBytes },
        gauge("container_memory_mapped_file", "Files mapped into memory.") { $0.mappedBytes },
        gauge("container_memory_swap", "Swap in use.") { $0.swapBytes },
        gauge("container_memory_kernel_usage", "Memory of the kernel.") { $0.kernelBytes },
        gauge("container_memory_total_active_file_bytes", "Page cache used lately.") { $0.activeFileBytes },
        gauge("container_memory_total_inactive_file_bytes", "Page cache not used lately.") { $0.inactiveFileBytes },
        gauge("container_threads", "Threads.") { $0.processes }
    ]

    private static func gauge(
        _ name: String, _ help: String, _ value: @escaping @Sendable (CgroupUsage) -> Int64
    ) -> Metric { Metric(name: name, kind: .gauge, help: help, value: value) }

    // MARK: other metrics

    private static let memoryKillsName: String = "container_oom_events_total"

    /// For each container a series that outlives its restarts, with the pod's cgroup as `id` and without `name`. It
    /// begins at 0, so that the first kill is an increase.
    private static func memoryKills(_ stats: NodeStats) -> [MetricsText.Sample] {
        stats.pods.flatMap { pod in
            pod.spec.containers.map { container -> MetricsText.Sample in
                let pairs = labels(
                    id: pod.cgroupPath, pod: (pod.spec.namespace, pod.spec.name), container: container.name)
                return .init(MetricsText.labels(pairs), pod.memoryKills[container.name] ?? 0, at: stats.at)
            }
        }
    }

    private static func addMachine(_ stats: NodeStats, _ text: inout MetricsText) {
        let facts = stats.facts
        let labels = MetricsText.labels([
            ("machine_id", facts.machineID), ("system_uuid", facts.systemUUID), ("boot_id", facts.bootID)
        ])
        text.add("machine_cpu_cores", .gauge, "Processors.", [.init(labels, facts.milliCPU / 1000)])
        text.add("machine_memory_bytes", .gauge, "Memory installed.", [.init(labels, facts.memoryBytes)])
        text.add("container_scrape_error", .gauge, "1 when figures are missing.", [.init("", 0)])
    }

    private static func addSpec(_ rows: [Row], _ text: inout MetricsText) {
        text.add(
            "container_start_time_seconds", .gauge, "When it started, since 1970.",
            rows.compactMap { row in row.startedAt.map { .init(MetricsText.labels(row.labels), $0 / .second) } })
        let limited = rows.compactMap { row in row.limits.map { (labels: MetricsText.labels(row.labels), limits: $0) } }
        text.add(
            "container_spec_cpu_shares", .gauge, "CPU shares.", limited.map { .init($0.labels, $0.limits.cpuShares) })
        text.add(
            "container_spec_cpu_period", .gauge, "CPU period in microseconds.",
            limited.map {
                .init($0.labels, $0.limits.cpuPeriod > 0 ? $0.limits.cpuPeriod : Resources.cpuPeriodMicroseconds)
            })
        text.add(
            "container_spec_cpu_quota", .gauge, "CPU time a period in microseconds.",
            limited.filter { $0.limits.cpuQuota > 0 }.map { .init($0.labels, $0.limits.cpuQuota) })
        text.add(
            "container_spec_memory_limit_bytes", .gauge, "Memory limit; 0 for none.",
            limited.map { .init($0.labels, $0.limits.memoryLimitBytes) })
    }

    /// Adds the CPU throttling metrics. Only cgroups with a quota have them.
    private static func addThrottling(_ rows: [Row], _ at: Nanoseconds, _ text: inout MetricsText) {
        let limited = rows.filter { $0.usage.periods > 0 || ($0.limits?.cpuQuota ?? 0) > 0 }
        func samples(_ value: (CgroupUsage) -> Int64) -> [MetricsText.Sample] {
            limited.map { .init(MetricsText.labels($0.labels), value($0.usage), at: at) }
        }
        text.add("container_cpu_cfs_periods_total", .counter, "Periods with a CPU quota.", samples(\.periods))
        text.add(
            "container_cpu_cfs_throttled_periods_total", .counter, "Periods in which the quota was used up.",
            samples(\.throttledPeriods))
        text.add(
            "container_cpu_cfs_throttled_seconds_total", .counter, "Time spent waiting for the next period.",
            limited.map { .init(MetricsText.labels($0.labels), seconds: $0.usage.throttledNanoseconds, at: at) })
    }

    private static func addPageFaults(_ rows: [Row], _ at: Nanoseconds, _ text: inout MetricsText) {
        text.add(
            "container_memory_failures_total", .counter, "Page faults.",
            rows.flatMap { row in
                [("pgfault", row.usage.pageFaults), ("pgmajfault", row.usage.majorPageFaults)].map { type, count in
                    let labels = row.labels + [("failure_type", type), ("scope", "hierarchy")]
                    return .init(MetricsText.labels(labels), count, at: at)
                }
            })
    }

    private static func addPressure(_ rows: [Row], _ at: Nanoseconds, _ text: inout MetricsText) {
        let resources: [(String, String, (CgroupUsage) -> CgroupPressure?)] = [
            ("cpu", "a processor", \.cpuPressure), ("memory", "memory", \.memoryPressure),
            ("io", "a disk", \.diskPressure)
        ]
        for (name, resourceName, pressure) in resources {
            let measured = rows.compactMap { row in
                pressure(row.usage).map { (labels: MetricsText.labels(row.labels), pressure: $0) }
            }
            text.add(
                "container_pressure_\(name)_waiting_seconds_total", .counter,
                "Time in which a process lacked \(resourceName).",
                measured.map { .init($0.labels, seconds: $0.pressure.some.microseconds &* 1000, at: at) })
            text.add(
                "container_pressure_\(name)_stalled_seconds_total", .counter,
                "Time in which all lacked \(resourceName).",
                measured.map { .init($0.labels, seconds: $0.pressure.full.microseconds &* 1000, at: at) })
        }
    }

    private static func addDisks(_ rows: [Row], _ stats: NodeStats, _ text: inout MetricsText) {
        func samples(_ value: (CgroupUsage.Disk) -> Int64) -> [MetricsText.Sample] {
            rows.flatMap { row in
                row.usage.disks.map { disk in
                    .init(MetricsText.labels(row.labels + [("device", disk.device)]), value(disk), at: stats.at)
                }
            }
        }
        text.add("container_fs_reads_bytes_total", .counter, "Bytes read.", samples(\.readBytes))
        text.add("container_fs_writes_bytes_total", .counter, "Bytes written.", samples(\.writtenBytes))
        text.add("container_fs_reads_total", .counter, "Reads.", samples(\.reads))
        text.add("container_fs_writes_total", .counter, "Writes.", samples(\.writes))
        let fileSystems = rows.compactMap { row in
            row.fileSystem.map { (labels: MetricsText.labels(row.labels + [("device", "rootfs")]), usage: $0) }
        }
        text.add(
            "container_fs_limit_bytes", .gauge, "Size of the file system.",
            fileSystems.map { .init($0.labels, $0.usage.disk.totalBytes, at: stats.at) })
        text.add(
            "container_fs_usage_bytes", .gauge, "Bytes used on the file system.",
            fileSystems.map { .init($0.labels, $0.usage.disk.totalBytes - $0.usage.disk.freeBytes, at: stats.at) })
    }

    private static func addNetwork(_ rows: [Row], _ at: Nanoseconds, _ text: inout MetricsText) {
        let metrics: [(String, String, (InterfaceUsage) -> Int64)] = [
            ("receive_bytes", "Bytes received.", \.receivedBytes),
            ("receive_packets", "Packets received.", \.receivedPackets),
            ("receive_packets_dropped", "Packets dropped on their way in.", \.receiveDrops),
            ("receive_errors", "Errors on the way in.", \.receiveErrors),
            ("transmit_bytes", "Bytes sent.", \.sentBytes), ("transmit_packets", "Packets sent.", \.sentPackets),
            ("transmit_packets_dropped", "Packets dropped on their way out.", \.sendDrops),
            ("transmit_errors", "Errors on the way out.", \.sendErrors)
        ]
        for (name, help, value) in metrics {
            text.add(
                "container_network_\(name)_total", .counter, help,
                rows.flatMap { row in
                    row.interfaces.map { interface in
                        let labels = row.labels + [("interface", interface.name)]
                        return .init(MetricsText.labels(labels), value(interface), at: at)
                    }
                })
        }
    }
}
