// Devices of ResourceClaims: a driver of our own registers, and pods get its devices by the kubelet's own code, also
// after a kubelet was given up in the middle of its work.
import API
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

/// A driver that gives each claim one device, named after it.
private final class GPUDriver: GRPCService {
    static let name = "gpu.example"
    private struct State {
        var log: [String] = []
        var problem = ""
        var registration = ""
        var padding = 0
        var held = ""
        var waiting: [@Sendable () -> Void] = []
    }
    private let state = Mutex(State())

    /// The calls since the last look, each with its claim.
    func takeLog() -> [String] {
        state.withLock { state in
            defer { state.log = [] }
            return state.log
        }
    }
    var registration: String { state.withLock { $0.registration } }
    /// "": claims are prepared.
    func fail(_ problem: String) { state.withLock { $0.problem = problem } }

    /// Makes the names of devices longer.
    func pad(_ bytes: Int) { state.withLock { $0.padding = bytes } }

    /// Answers nothing about this claim until the next call of this function.
    func hold(_ claim: String) {
        let waiting = state.withLock { state in
            defer { (state.held, state.waiting) = (claim, []) }
            return state.waiting
        }
        for answer in waiting { answer() }
    }
    var isHolding: Bool { state.withLock { !$0.waiting.isEmpty } }

    func handle(_ call: GRPCServerCall) {
        let method = String(call.path.split(separator: "/").last ?? "")
        let package = call.path.contains("apis.dra.v1.DRAPlugin") || call.path.contains("pluginregistration")
        guard package else { return call.finish(GRPCStatus(.unimplemented)) }
        call.onUnary { message in
            let reply: @Sendable () -> Void = {
                do { call.reply(try self.answer(method, message)) } catch {
                    call.finish(GRPCStatus(.internal, "\(error)"))
                }
            }
            if !self.keeps(reply, method, message) { reply() }
        }
    }

    private func keeps(_ reply: @escaping @Sendable () -> Void, _ method: String, _ message: [UInt8]) -> Bool {
        guard method.hasPrefix("Node") else { return false }
        let text = String(decoding: message, as: UTF8.self)
        return state.withLock { state in
            let isHeld = !state.held.isEmpty && text.contains(state.held)
            if isHeld { state.waiting.append(reply) }
            return isHeld
        }
    }

    private func answer(_ method: String, _ message: [UInt8]) throws -> [UInt8] {
        var answer = ProtobufWriter()
        switch method {
        case "GetInfo":
            answer.string(1, "DRAPlugin")
            answer.string(2, Self.name)
            answer.strings(4, ["v1beta1.Other", "v1.DRAPlugin"])
        case "NotifyRegistrationStatus":
            var reader = ProtobufReader(message)
            while try reader.next() {
                if reader.field != 1 { continue }
                let isFine = try reader.bool()
                state.withLock { $0.registration = "\(isFine)" }
            }
        default:
            let (problem, padding) = state.withLock { ($0.problem, String(repeating: "x", count: $0.padding)) }
            for claim in try Self.claims(message) {
                state.withLock { $0.log.append("\(method) \(claim.name)") }
                answer.message(1) { entry in
                    entry.string(1, claim.uid)
                    entry.message(2) { result in
                        if method == "NodeUnprepareResources" { return result.string(1, problem) }
                        if !problem.isEmpty { return result.string(2, problem) }
                        result.message(1) { device in
                            device.strings(1, ["r"])
                            device.string(2, "pool")
                            device.string(3, "gpu0")
                            device.strings(4, ["gpu.example/claim=\(claim.uid)\(padding)"])
                        }
                    }
                }
            }
        }
        return answer.bytes
    }

    private static func claims(_ message: [UInt8]) throws -> [(uid: String, name: String)] {
        var (outer, found) = (ProtobufReader(message), [(uid: String, name: String)]())
        while try outer.next() {
            var (inner, texts) = (try outer.message(), [UInt32: String]())
            while try inner.next() {
                let field = inner.field
                texts[field] = try inner.string()
            }
            found.append((texts[2] ?? "", texts[3] ?? ""))
        }
        return found
    }
}

private func user(_ uid: String, of claim: String = "shared") -> JSON {
    [
        "apiVersion": "v1", "kind": "Pod",
        "metadata": ["name": .string(uid), "namespace": "default", "uid": .string(uid)],
        "spec": [
            "containers": [["name": "c", "image": "i", "resources": ["claims": [["name": "gpu"]]]]],
            "resourceClaims": [["name": "gpu", "resourceClaimName": .string(claim)]]
        ]
    ]
}

private func claim(
    _ users: String..., name: String = "shared", uid: String = "u1", device: String = "gpu0"
) -> JSON {
    let result: JSON = [
        "request": "r", "driver": .string(GPUDriver.name), "pool": "pool", "device": .string(device)
    ]
    return [
        "apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaim",
        "metadata": ["name": .string(name), "namespace": "default", "uid": .string(uid)],
        "status": [
            "allocation": ["devices": ["results": [result]]],
            "reservedFor": .array(users.map { ["resource": "pods", "name": .string($0), "uid": .string($0)] })
        ]
    ]
}

@Suite struct ClaimDriverTests {
    /// A kubelet over `root` while `body` runs.
    private func withKubelet(
        _ root: String, _ client: MemoryClient, _ group: MultiThreadedEventLoopGroup,
        _ body: (PodExecutor) async throws -> Void
    ) async throws {
        var configuration = KubeletConfiguration(nodeName: "n", nodeIPs: ["127.0.0.1"])
        configuration.rootDirectory = root + "/lib"
        configuration.podLogsDirectory = root + "/logs"
        configuration.containerLogsDirectory = root + "/containers"
        configuration.makesPodCgroups = false
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let runtime = ActingRuntime()
        let prober = try ProbeExecutor(runtime: runtime, group: group, logger: logger)
        let executor = PodExecutor(
            configuration: configuration, machine: MachineFacts(), runtime: runtime, client: client, prober: prober,
            logger: logger)
        try executor.claims.restore()
        let registry = Task { await executor.drivers.run() }
        defer { registry.cancel() }
        try await body(executor)
        registry.cancel()
        await registry.value
        await prober.shutdown()
    }

    private func run(_ action: PodAction, _ pod: JSON, _ executor: PodExecutor) async -> PodOutcome {
        await executor.run(
            action,
            PodContext(
                pod: pod, spec: PodSpec(pod), ips: [], status: [:], sandbox: nil, containerIDs: [:], isRemoval: false))
    }

    private func serve(
        _ driver: GPUDriver, _ root: String, _ group: MultiThreadedEventLoopGroup, _ body: () async throws -> Void
    ) async throws {
        let registry = root + "/lib/plugins_registry"
        try Files.makeDirectory(registry)
        let server = GRPCServer(
            configuration: GRPCServerConfiguration(address: .unix(path: registry + "/gpu.sock")), service: driver,
            group: group)
        _ = try await server.start()
        do { try await body() } catch {
            await server.stop(grace: .zero)
            throw error
        }
        await server.stop(grace: .zero)
    }

    @Test func `a claim is prepared once, for all its pods, and released after the last one`() async throws {
        try await inScratch { root in
            let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
            let (driver, client) = (GPUDriver(), MemoryClient())
            client.put(.resourceClaims, claim("a", "b"))
            try await serve(driver, root, group) {
                try await withKubelet(root, client, group) { executor in
                    try await eventually { driver.registration == "true" }
                    for pod in ["a", "b"] {
                        guard case .prepared = await run(.prepare, user(pod), executor) else {
                            Issue.record("pod \(pod) has no devices")
                            return
                        }
                    }
                    #expect(driver.takeLog() == ["NodePrepareResources shared"])
                }
                // Another kubelet goes on where this one ended.
                try await withKubelet(root, client, group) { executor in
                    #expect(executor.claims.hasClaims)
                    executor.claims.releaseAll(except: ["b"])
                    try await eventually("the first pod no longer uses the claim") {
                        try JSON.parse(try Files.read(root + "/lib/claims/u1.json"))["pods"] == ["b"]
                    }
                    #expect(driver.takeLog() == [])
                    try await eventually { driver.registration == "true" }
                    try await eventually {
                        executor.claims.releaseAll(except: [])
                        return !executor.claims.hasClaims
                    }
                    #expect(driver.takeLog().last == "NodeUnprepareResources shared")
                }
            }
            try await group.shutdownGracefully()
        }
    }

    @Test(.enabled(if: LoopDisk.isPossible, "needs root, mkfs.ext4 and loop devices"))
    func `a note about a claim is whole after a power cut during its preparation`() async throws {
        try await inScratch { root in
            let disk = try LoopDisk(root, at: root + "/lib/claims")
            let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
            let (driver, client) = (GPUDriver(), MemoryClient())
            client.put(.resourceClaims, claim("a"))
            try await serve(driver, root, group) {
                try await withKubelet(root, client, group) { executor in
                    try await eventually { driver.registration == "true" }
                    _ = await run(.prepare, user("a"), executor)
                    let notes = try Files.list(disk.path).filter { $0.hasSuffix(".json") }
                    #expect(notes.count == 1)
                    #expect(try disk.notesAfterPowerCut(notes) == notes)
                }
            }
            try await group.shutdownGracefully()
        }
    }

    @Test func `a note that cannot be read leaves the notes about other claims`() async throws {
        try await inScratch { root in
            let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
            try Files.makeDirectory(root + "/lib/claims")
            try Files.write("{", to: root + "/lib/claims/a.json")
            try Files.write(#"{"uid":"u1","name":"shared","pods":["a"]}"#, to: root + "/lib/claims/u1.json")
            try await withKubelet(root, MemoryClient(), group) { executor in #expect(executor.claims.hasClaims) }
            try await group.shutdownGracefully()
        }
    }

    @Test func `a pod waits for its driver, for its reservation, and for the driver's success`() async throws {
        try await inScratch { root in
            let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
            let (driver, client) = (GPUDriver(), MemoryClient())
            client.put(.resourceClaims, claim("a"))
            try await withKubelet(root, client, group) { executor in
                func problem(_ pod: String) async -> String {
                    guard case .claimsFailed(let message) = await run(.prepare, user(pod), executor) else { return "" }
                    return message
                }
                #expect(await problem("a") == "DRA driver gpu.example is not registered")
                #expect(await problem("b") == "pod b (b) is not allowed to use ResourceClaim shared (u1)")
                try await serve(driver, root, group) {
                    try await eventually { driver.registration == "true" }
                    driver.fail("no power")
                    #expect(
                        await problem("a") == "NodePrepareResources failed for ResourceClaim shared: no power")
                    driver.fail("")
                    driver.pad(1 << 20)
                    #expect(await problem("a").contains("File too large"))
                    driver.pad(0)
                    #expect(await problem("a") == "")
                }
            }
            try await group.shutdownGracefully()
        }
    }

    private func isPrepared(_ outcome: PodOutcome) -> Bool { if case .prepared = outcome { true } else { false } }

    @Test func `a pod waits for its own claim, not for others of the same driver`() async throws {
        try await inScratch { root in
            let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
            let (driver, client) = (GPUDriver(), MemoryClient())
            client.put(.resourceClaims, claim("a", name: "slow"))
            client.put(.resourceClaims, claim("b", name: "quick", uid: "u2", device: "gpu1"))
            try await serve(driver, root, group) {
                try await withKubelet(root, client, group) { executor in
                    try await eventually { driver.registration == "true" }
                    driver.hold("slow")
                    async let slow = run(.prepare, user("a", of: "slow"), executor)
                    try await eventually { driver.isHolding }
                    #expect(isPrepared(await run(.prepare, user("b", of: "quick"), executor)))
                    #expect(driver.isHolding)
                    driver.hold("")
                    #expect(isPrepared(await slow))
                }
            }
            try await group.shutdownGracefully()
        }
    }

    @Test(.timeLimit(.minutes(3)))
    func `claims that share a device do not wait for each other while pods come and go`() async throws {
        try await inScratch { root in
            let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
            let (driver, client) = (GPUDriver(), MemoryClient())
            client.put(.resourceClaims, claim("a", "a2", name: "shared-a"))
            client.put(.resourceClaims, claim("b", "b2", name: "shared-b", uid: "u2"))
            try await serve(driver, root, group) {
                try await withKubelet(root, client, group) { executor in
                    try await eventually { driver.registration == "true" }
                    driver.hold("shared")
                    async let first = run(.prepare, user("a", of: "shared-a"), executor)
                    async let second = run(.prepare, user("b", of: "shared-b"), executor)
                    try await eventually { driver.isHolding }
                    async let third = run(.prepare, user("a2", of: "shared-a"), executor)
                    async let fourth = run(.prepare, user("b2", of: "shared-b"), executor)
                    // The later pods wait for the first ones by now, and the releases wait behind them.
                    try await Task.sleep(for: .milliseconds(100))
                    executor.claims.releaseAll(except: ["a2", "b2"])
                    driver.hold("")
                    for outcome in await [first, second, third, fourth] { #expect(isPrepared(outcome)) }
                }
            }
            try await group.shutdownGracefully()
        }
    }

    @Test func `a device is released before it is prepared for another claim`() async throws {
        try await inScratch { root in
            let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
            let (driver, client) = (GPUDriver(), MemoryClient())
            client.put(.resourceClaims, claim("a", name: "old"))
            client.put(.resourceClaims, claim("b", name: "new", uid: "u2"))
            client.put(.resourceClaims, claim("c", name: "quick", uid: "u3", device: "gpu1"))
            try await serve(driver, root, group) {
                try await withKubelet(root, client, group) { executor in
                    try await eventually { driver.registration == "true" }
                    #expect(isPrepared(await run(.prepare, user("a", of: "old"), executor)))
                    driver.hold("old")
                    executor.claims.releaseAll(except: ["b"])
                    async let next = run(.prepare, user("b", of: "new"), executor)
                    try await eventually { driver.isHolding }
                    // A pod that comes later has its device before.
                    #expect(isPrepared(await run(.prepare, user("c", of: "quick"), executor)))
                    driver.hold("")
                    #expect(isPrepared(await next))
                    #expect(
                        driver.takeLog() == [
                            "NodePrepareResources old", "NodePrepareResources quick", "NodeUnprepareResources old",
                            "NodePrepareResources new"
                        ])
                }
            }
            try await group.shutdownGracefully()
        }
    }
}
