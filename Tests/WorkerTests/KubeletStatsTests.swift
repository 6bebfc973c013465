// The figures of the kernel as metrics-server, Prometheus and the summary's readers expect them.
import API
import CRI
import Glibc
import Kubelet
import NodeHost
import Pods
import System
import Testing

private func sample() -> NodeStats {
    var stats = NodeStats()
    stats.at = .seconds(1_700_000_000)
    stats.facts.memoryBytes = 8 << 30
    stats.memoryAvailableBytes = 6 << 30
    var container = ContainerUsage(name: "c", id: "abc")
    container.cgroupPath = "/kubepods/podu1/abc"
    container.image = "example/web:1"
    container.startedAt = .seconds(1_699_999_000)
    container.group.cpuNanoseconds = 1_250_000_000
    container.group.memoryBytes = 30 << 20
    container.group.inactiveFileBytes = 10 << 20
    container.cpuRate = 250_000_000
    container.limits.cpuQuota = 50_000
    container.limits.memoryLimitBytes = 64 << 20
    var pod = PodUsage(
        spec: PodSpec(testPod(["containers": [["name": "c", "image": "i"]]])), cgroupPath: "/kubepods/podu1",
        startedAt: .seconds(1_699_999_000))
    pod.group = container.group
    pod.sandbox = ContainerUsage(name: "POD", id: "box")
    pod.interfaces = InterfaceUsage.parse(
        "  eth0: 100 2 0 0 0 0 0 0 300 4 0 0 0 0 0 0\n    lo: 1 1 0 0 0 0 0 0 1 1 0 0 0 0 0 0\n")
    pod.containers = [container]
    stats.pods = [pod]
    return stats
}

struct KubeletStatsTests {
    @Test func `a volume may name any size`() {
        var found = statvfs()
        (found.f_frsize, found.f_blocks, found.f_files) = (4096, .max, .max)
        let room = FileSystemStats(found)
        #expect(room.disk == Disk(totalBytes: .max, freeBytes: 0) && room.inodes == .max)
    }

    @Test func `dashboards find containers under cAdvisor's names and labels`() {
        let text = ContainerMetrics.text(sample())
        let own =
            "container=\"c\",%id=\"/kubepods/podu1/abc\",image=\"example/web:1\",name=\"abc\",namespace=\"default\",pod=\"web\"}"
        func line(_ name: String, _ extra: String, _ value: String) -> String {
            name + "{" + String(own.split(separator: "%").joined(separator: extra)) + " " + value
        }
        let at = "1700000000000"
        for wanted in [
            line("container_cpu_usage_seconds_total", "cpu=\"total\",", "1.25 \(at)"),
            line("container_memory_working_set_bytes", "", "20971520 \(at)"),
            line("container_spec_memory_limit_bytes", "", "67108864"), line("container_spec_cpu_quota", "", "50000"),
            line("container_start_time_seconds", "", "1699999000")
        ] {
            #expect(text.contains(wanted + "\n"), "\(wanted)")
        }
        let network = text.split(separator: "\n").first { $0.hasPrefix("container_network_transmit_bytes_total{") }
        #expect(network?.contains("container=\"\"") == true)
        #expect(network?.contains("interface=\"eth0\"") == true)
        #expect(network?.hasSuffix(" 300 \(at)") == true)
        #expect(text.contains("machine_memory_bytes{"))
    }

    @Test func `a container that has ended keeps a series for its kills for memory`() {
        var stats = sample()
        stats.pods[0].containers = []
        let series: String =
            "container_oom_events_total{container=\"c\",id=\"\(stats.pods[0].cgroupPath)\",image=\"\",name=\"\","
            + "namespace=\"default\",pod=\"web\"}"
        #expect(ContainerMetrics.text(stats).contains(series + " 0 "))
        stats.pods[0].memoryKills = ["c": 3]
        #expect(ContainerMetrics.text(stats).contains(series + " 3 "))
    }

    @Test func `every family is written once, with its type before its samples`() {
        for text in [ContainerMetrics.text(sample()), ResourceMetrics.text(sample())] {
            var seen: Set<Substring> = []
            var family: Substring = ""
            for line in text.split(separator: "\n") {
                if line.hasPrefix("# TYPE ") {
                    family = line.split(separator: " ")[2]
                    #expect(seen.insert(family).inserted, "\(family) comes twice")
                } else if !line.hasPrefix("#") {
                    #expect(line.prefix { $0 != "{" && $0 != " " } == family)
                }
            }
        }
    }

    @Test func `metrics-server finds what it scales by`() {
        let text = ResourceMetrics.text(sample())
        for line in [
            "container_cpu_usage_seconds_total{container=\"c\",namespace=\"default\",pod=\"web\"} 1.25 1700000000000",
            "pod_memory_working_set_bytes{namespace=\"default\",pod=\"web\"} 20971520 1700000000000",
            "node_memory_working_set_bytes 2147483648 1700000000000", "resource_scrape_error 0"
        ] {
            #expect(text.contains(line + "\n"), "\(line)")
        }
    }

    @Test func `the summary has rates, memory and network of a pod`() {
        let pod = StatsSummary.json(sample(), nodeName: "n")["pods"]?[0]
        #expect(pod?["containers"]?[0]?["cpu", "usageNanoCores"] == 250_000_000)
        #expect(pod?["containers"]?[0]?["memory", "availableBytes"] == 46_137_344)
        #expect(pod?["network", "rxBytes"] == 100)
        #expect(pod?["podRef", "uid"] == "u1")
    }

    @Test func `the summary lists the worker and all pods together as system containers`() {
        var stats = sample()
        #expect(StatsSummary.json(stats, nodeName: "n")["node", "systemContainers"] == nil)
        var pods = ContainerUsage(name: "pods", id: "")
        pods.group.memoryBytes = 1 << 20
        pods.limits.memoryLimitBytes = 3 << 20
        stats.systemContainers = [ContainerUsage(name: "kubelet", id: ""), pods]
        let listed = StatsSummary.json(stats, nodeName: "n")["node", "systemContainers"]
        #expect(listed?[0]?["name"] == "kubelet")
        #expect(listed?[0]?["memory", "availableBytes"] == nil)
        #expect(listed?[1]?["name"] == "pods")
        #expect(listed?[1]?["memory", "availableBytes"] == 2_097_152)
        #expect(listed?[1]?["rootfs"] == nil)
    }

    @Test func `the worker finds its own cgroup with both versions, and never takes the machine's`() async throws {
        try await inScratch { directory in
            let text = "5:cpu,cpuacct:/a\n4:memory:/b:c\n0::/system.slice/tern-worker.service\n"
            #expect(Cgroups(mount: directory).group(listedIn: text) == "/b:c")
            try Files.write([UInt8](), to: directory + "/cgroup.controllers")
            let unified = Cgroups(mount: directory)
            #expect(unified.group(listedIn: text) == "/system.slice/tern-worker.service")
            for other in ["0::/\n", "0::/../other\n", "4:memory:/b\n", ""] {
                #expect(unified.group(listedIn: other) == nil, "\(other)")
            }
        }
    }

    @Test func `the time in which work stood still is in metrics and summary, where the kernel measures it`() {
        var stats = sample()
        #expect(!ContainerMetrics.text(stats).contains("container_pressure"))
        #expect(StatsSummary.json(stats, nodeName: "n")["pods"]?[0]?["io"] == nil)
        let text =
            "some avg10=1.50 avg60=0.00 avg300=0.25 total=2500000\nfull avg10=0.00 avg60=0.00 avg300=0.00 total=7\n"
        stats.pods[0].containers[0].group.memoryPressure = CgroupPressure(text)
        let lines = ContainerMetrics.text(stats).split(separator: "\n").filter { $0.hasPrefix("container_pressure_") }
        #expect(
            lines.map { $0.prefix { $0 != "{" } }
                == ["waiting", "stalled"].map { "container_pressure_memory_\($0)_seconds_total" })
        #expect(lines.map { $0.split(separator: " ").dropFirst().first } == ["2.5", "0.000007"])
        let memory = StatsSummary.json(stats, nodeName: "n")["pods"]?[0]?["containers"]?[0]?["memory", "psi"]
        #expect(memory?["some"] == ["total": 2_500_000, "avg10": 1.5, "avg60": 0.0, "avg300": 0.25])
        for text in ["", "full avg10=1 total=1", "some avg10", "Operation not supported"] {
            #expect(CgroupPressure(text) == nil, "\(text)")
        }
    }

    @Test func `a label keeps its quotes and line breaks`() {
        var stats = sample()
        stats.pods[0].containers[0].image = "a\"b\\c\nd"
        #expect(ContainerMetrics.text(stats).contains(#"image="a\"b\\c\nd""#))
    }

    @Test func `a directory's usage counts hard links once`() async throws {
        try await inScratch { directory in
            try Files.makeDirectory(directory + "/sub")
            try Files.write([UInt8](repeating: 1, count: 100_000), to: directory + "/sub/a")
            let before = try DirectoryUsage.measure(directory)
            #expect(before.bytes >= 100_000)
            #expect(before.inodes == 3)
            #expect(link(directory + "/sub/a", directory + "/b") == 0)
            #expect(try DirectoryUsage.measure(directory) == before)
        }
    }
}
