// Device plugins: a plugin of our own registers on the kubelet's socket, and pods get its devices.
import API
import CRI
import Kubelet
import Logging
import NIOCore
import NIOPosix
import NetGRPC
import NodeHost
import PodStorage
import Pods
import Protobuf
import Synchronization
import System
import TestDisk
import TestSupport
import Testing

/// A plugin for `example.com/card` with devices that a test names. Each device is a file below /dev.
private final class CardPlugin: GRPCService {
    let devices: [String: Bool]
    let allocated = Mutex<[[String]]>([])
    /// So many lists end at once, before one stays open.
    private let endingLists: Mutex<Int>

    /// The answer to `GetPreferredAllocation`; empty if the plugin's options do not offer that call.
    private let preferred: [String]

    init(_ devices: [String: Bool], endingLists: Int = 0, preferred: [String] = []) {
        self.preferred = preferred
        self.devices = devices
        self.endingLists = Mutex(endingLists)
    }

    func handle(_ call: GRPCServerCall) {
        switch call.path {
        case "/v1beta1.DevicePlugin/ListAndWatch":
            let ends = endingLists.withLock { count in
                count -= 1
                return count >= 0
            }
            if ends { return call.onUnary { _ in call.finish(GRPCStatus(.unavailable)) } }
            // The list stays open, as long as the plugin lives.
            call.onUnary { [devices] _ in
                var list = ProtobufWriter()
                for (id, isHealthy) in devices {
                    list.message(1) {
                        $0.string(1, id)
                        $0.string(2, isHealthy ? "Healthy" : "Unhealthy")
                    }
                }
                call.send(list.bytes)
            }
        case "/v1beta1.DevicePlugin/Allocate":
            call.onUnary { message in
                let ids = Self.ids(message)
                self.allocated.withLock { $0.append(ids) }
                call.reply(Self.access(ids))
            }
        case "/pluginregistration.Registration/GetInfo":
            var info = ProtobufWriter()
            info.string(1, "DevicePlugin")
            info.string(2, "example.com/card")
            info.strings(4, ["v1alpha1", "v1beta1"])
            call.onUnary { [bytes = info.bytes] _ in call.reply(bytes) }
        case "/v1beta1.DevicePlugin/GetDevicePluginOptions":
            var options = ProtobufWriter()
            options.bool(2, !preferred.isEmpty)
            call.onUnary { [bytes = options.bytes] _ in call.reply(bytes) }
        case "/v1beta1.DevicePlugin/GetPreferredAllocation":
            var answer = ProtobufWriter()
            answer.message(1) { $0.strings(1, preferred) }
            call.onUnary { [bytes = answer.bytes] _ in call.reply(bytes) }
        case "/pluginregistration.Registration/NotifyRegistrationStatus": call.onUnary { _ in call.reply([]) }
        default: call.finish(GRPCStatus(.unimplemented))
        }
    }

    private static func ids(_ message: [UInt8]) -> [String] {
        var (outer, found) = (ProtobufReader(message), [String]())
        do {
            while try outer.next() {
                var inner = try outer.message()
                while try inner.next() { found.append(try inner.string()) }
            }
        } catch { Issue.record("\(error)") }
        return found
    }

    private static func access(_ ids: [String]) -> [UInt8] {
        var answer = ProtobufWriter()
        answer.message(1) { container in
            container.stringMap(1, ["CARDS": ids.joined(separator: ",")])
            for id in ids {
                container.message(3) {
                    $0.string(1, "/dev/card-\(id)")
                    $0.string(2, "/dev/\(id)")
                    $0.string(3, "rw")
                }
            }
        }
        return answer.bytes
    }
}

private func pod(_ uid: String, cards: Int, initial: Int = 0) -> PodSpec {
    func container(_ name: String, _ count: Int) -> JSON {
        ["name": .string(name), "resources": ["limits": ["example.com/card": .string(String(count)), "cpu": "1"]]]
    }
    var spec: JSON = ["containers": [container("c", cards)]]
    if initial > 0 { spec["initContainers"] = [container("i", initial)] }
    var pod = testPod(spec)
    pod["metadata", "uid"] = .string(uid)
    return PodSpec(pod)
}

private struct PluginBench {
    let root: String
    let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    func kubelet() -> DevicePlugins { DevicePlugins(rootDirectory: root, group: group, logger: logger) }

    /// Runs `body` while `plugins` listens and the plugin has registered.
    func with(_ plugins: DevicePlugins, _ plugin: CardPlugin, _ body: () async throws -> Void) async throws {
        let directory = root + "/device-plugins"
        try Files.remove(directory + "/kubelet.sock")
        let running = Task { await plugins.run() }
        try await eventually("the kubelet listens") { Files.exists(directory + "/kubelet.sock") }
        let server = GRPCServer(
            configuration: GRPCServerConfiguration(address: .unix(path: directory + "/card.sock")), service: plugin,
            group: group)
        _ = try await server.start()
        var refusal = try await register("example.com/card", endpoint: "card.sock")
        while refusal == .unavailable { refusal = try await register("example.com/card", endpoint: "card.sock") }
        #expect(refusal == nil)
        let wanted = DeviceCount(all: plugin.devices.count, healthy: plugin.devices.values.filter(\.self).count)
        try await eventually("the cards are counted") { plugins.counts["example.com/card"] == wanted }
        try await body()
        running.cancel()
        await running.value
        await server.stop(grace: .zero)
    }

    /// The refusal, if there is one.
    func register(_ resource: String, endpoint: String, version: String = "v1beta1") async throws -> GRPCCode? {
        let channel = GRPCChannel(target: .unix(path: root + "/device-plugins/kubelet.sock"), group: group)
        var request = ProtobufWriter()
        request.string(1, version)
        request.string(2, endpoint)
        request.string(3, resource)
        var refusal: GRPCCode?
        do throws(GRPCStatus) {
            _ = try await channel.unary("/v1beta1.Registration/Register", request.bytes, timeout: .seconds(10))
        } catch { refusal = error.code }
        await channel.close()
        return refusal
    }
}

@Suite(.timeLimit(.minutes(3)))
struct DevicePluginTests {
    @Test func `containers get healthy devices, each its own, and keep them over a restart of the kubelet`()
        async throws
    {
        try await inScratch { root in
            let bench = PluginBench(root: root)
            let plugin = CardPlugin(["a": true, "b": true, "c": true, "broken": false])
            let first = bench.kubelet()
            try await bench.with(first, plugin) {
                #expect(first.counts["example.com/card"] == DeviceCount(all: 4, healthy: 3))
                try await first.assign(pod("one", cards: 2))
                try await first.assign(pod("one", cards: 2))
                #expect(plugin.allocated.withLock { $0 } == [["a", "b"]])
                let access = try await first.access("c", of: "one")
                #expect(access.environment == ["CARDS": "a,b"])
                #expect(access.nodes.map(\.hostPath) == ["/dev/a", "/dev/b"])
            }
            let second = bench.kubelet()
            try Files.makeDirectory(root + "/pods/broken")
            try Files.write("{", to: root + "/pods/broken/tern-devices.json")
            try second.restore(["broken", "one", "unknown"])
            await #expect(throws: DevicePluginMissing.self) { try await second.access("c", of: "one") }
            try await bench.with(second, plugin) {
                let shortage = DeviceShortage(resource: "example.com/card", wanted: 2, available: 1)
                await #expect(throws: shortage) { try await second.assign(pod("two", cards: 2)) }
                #expect(try await second.access("c", of: "one").environment == ["CARDS": "a,b"])
                second.releaseAll(except: ["two"])
                try await second.assign(pod("two", cards: 3))
            }
            try await bench.group.shutdownGracefully()
        }
    }

    @Test(.enabled(if: LoopDisk.isPossible, "needs root, mkfs.ext4 and loop devices"))
    func `devices of a pod outlive a power cut`() async throws {
        try await inScratch { root in
            let disk = try LoopDisk(root, at: root + "/pods")
            let bench = PluginBench(root: root)
            let plugins = bench.kubelet()
            try await bench.with(plugins, CardPlugin(["a": true])) { try await plugins.assign(pod("one", cards: 1)) }
            #expect(try disk.notesAfterPowerCut(["one/tern-devices.json"]).count == 1)
            try await bench.group.shutdownGracefully()
        }
    }

    @Test(arguments: [0, 1])
    func `a plugin in the registry of plugins gives devices, also after its list ended`(ends: Int) async throws {
        try await inScratch { root in
            let (bench, runtime) = (PluginBench(root: root), ActingRuntime())
            var configuration = KubeletConfiguration(nodeName: "n", nodeIPs: ["127.0.0.1"])
            (configuration.rootDirectory, configuration.makesPodCgroups) = (root, false)
            let prober = try ProbeExecutor(runtime: runtime, group: bench.group, logger: bench.logger)
            let executor = PodExecutor(
                configuration: configuration, machine: MachineFacts(), runtime: runtime, client: MemoryClient(),
                prober: prober, logger: bench.logger)
            try Files.makeDirectory(root + "/plugins_registry")
            let server = GRPCServer(
                configuration: GRPCServerConfiguration(address: .unix(path: root + "/plugins_registry/c.sock")),
                service: CardPlugin(["a": true], endingLists: ends), group: bench.group)
            _ = try await server.start()
            let running = [Task { await executor.drivers.run() }, Task { await executor.devices.run() }]
            try await eventually("the card is counted") { executor.devices.counts["example.com/card"]?.healthy == 1 }
            try await executor.devices.assign(pod("one", cards: 1))
            #expect(try await executor.devices.access("c", of: "one").environment == ["CARDS": "a"])
            for task in running { task.cancel() }
            for task in running { await task.value }
            await server.stop(grace: .zero)
            await prober.shutdown()
            try await bench.group.shutdownGracefully()
        }
    }

    @Test func `an init container hands its devices on`() async throws {
        try await inScratch { root in
            let bench = PluginBench(root: root)
            let (plugins, plugin) = (bench.kubelet(), CardPlugin(["a": true, "b": true]))
            try await bench.with(plugins, plugin) {
                try await plugins.assign(pod("one", cards: 1, initial: 2))
                #expect(plugin.allocated.withLock { $0 } == [["a", "b"], ["a"]])
            }
            try await bench.group.shutdownGracefully()
        }
    }

    @Test func `a plugin is asked for its options, and its preference comes after reused devices`() async throws {
        try await inScratch { root in
            let bench = PluginBench(root: root)
            let plugins = bench.kubelet()
            let plugin = CardPlugin(["a": true, "b": true, "c": true], preferred: ["none", "c"])
            try await bench.with(plugins, plugin) {
                try await plugins.assign(pod("one", cards: 2, initial: 1))
                #expect(plugin.allocated.withLock { $0 } == [["c"], ["c", "a"]])
            }
            try await bench.group.shutdownGracefully()
        }
    }

    @Test func `a container's own variables and mounts win over those of a plugin`() {
        var (config, access) = (ContainerConfig(), DeviceAccess())
        config.environment = [EnvironmentVariable("A", "pod")]
        config.mounts = [ContainerMount(containerPath: "/a", hostPath: "/pod")]
        access.environment = ["A": "plugin", "B": "plugin"]
        access.mounts = ["/a", "/b"].map { ContainerMount(containerPath: $0, hostPath: "/plugin") }
        config.add(access)
        #expect(config.environment.map(\.value) == ["pod", "plugin"])
        #expect(config.mounts.map(\.hostPath) == ["/pod", "/plugin"])
    }

    @Test func `a plugin of another version, for a resource of Kubernetes, or with a path is refused`() async throws {
        try await inScratch { root in
            let bench = PluginBench(root: root)
            try await bench.with(bench.kubelet(), CardPlugin([:])) {
                let rows = [
                    ("example.com/x", "x", "v1"), ("cpu", "x", "v1beta1"), ("a.kubernetes.io/x", "x", "v1beta1"),
                    ("example.com/x", "../x", "v1beta1")
                ]
                for (resource, endpoint, version) in rows {
                    let refusal = try await bench.register(resource, endpoint: endpoint, version: version)
                    #expect(refusal == .invalidArgument, "\(resource) \(endpoint) \(version)")
                }
            }
            try await bench.group.shutdownGracefully()
        }
    }

    @Test func `a pod that cannot have its devices fails at once`() {
        var stage = PodStage(testPod(["containers": [["name": "c", "image": "img"]]]))
        stage.refusal = PodRefusal(reason: "UnexpectedAdmissionError", message: "no card")
        stage.settle()
        #expect(stage.status["phase"] == "Failed")
        #expect(stage.status["reason"] == "UnexpectedAdmissionError")
        #expect(stage.status["message"] == "Pod was rejected: no card")
    }

    @Test func `the node's status has the devices that its plugins offer`() {
        var report = NodeReport()
        report.devices = ["example.com/card": DeviceCount(all: 4, healthy: 3)]
        let status = NodeObject.status(
            report, KubeletConfiguration(nodeName: "n", nodeIPs: ["10.0.0.1"]), old: [:], now: 0)
        #expect(status["capacity", "example.com/card"] == "4")
        #expect(status["allocatable", "example.com/card"] == "3")
    }
}
