// A container runtime that accepts calls and does not answer them.
import API
import CRI
import Kubelet
import Logging
import NIOCore
import NIOPosix
import NodeHost
import Pods
import Supervision
import Synchronization
import System
import TestSupport
import Testing

/// The far end of a runtime's socket, which holds every call until the test lets it go on.
private final class StoppedRuntime: Sendable {
    let isStopped = Atomic<Bool>(true)
    let calls = Atomic<Int>(0)

    var client: RuntimeClient {
        RuntimeClient { [self] _, _, _ throws(RuntimeError) in
            calls.add(1, ordering: .relaxed)
            while isStopped.load(ordering: .relaxed) {
                do { try await Task.sleep(for: .milliseconds(10)) } catch { break }
            }
            return []
        }
    }

    func resume() { isStopped.store(false, ordering: .relaxed) }
    var callCount: Int { calls.load(ordering: .relaxed) }
}

struct HungRuntimeTests {
    private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    private let hang: String = "container runtime is down: it hangs and answers no call"

    @Test(.timeLimit(.minutes(3)))
    func `a hung runtime gets one call, and its late answer reaches the next caller`() async throws {
        let runtime = StoppedRuntime()
        defer { runtime.resume() }
        let client: RuntimeClient = runtime.client.waitingAtMost(.milliseconds(1))
        func isAnswered() async -> Bool {
            do throws(RuntimeError) { return try await client.conditions().isEmpty } catch {
                #expect(error.isDeadlineExceeded)
                return false
            }
        }
        for _ in 0..<5 { #expect(await isAnswered() == false) }
        runtime.resume()
        try await eventually { await isAnswered() }
        #expect(runtime.callCount == 1)
    }

    @Test(.timeLimit(.minutes(3)))
    func `a node with a hung runtime reports that, and is Ready again after the first answer`() async throws {
        let (client, runtime) = (MemoryClient(), StoppedRuntime())
        defer { runtime.resume() }
        let agent = NodeAgent(
            configuration: KubeletConfiguration(nodeName: "n", nodeIPs: ["10.0.0.1"]), facts: MachineFacts(),
            client: client, runtime: runtime.client, groups: CgroupDriverTracker(nil, runtime: runtime.client),
            polledAt: { Clock.steady() }, pressures: { [] }, devices: { [:] }, volumesInUse: { [] },
            isShuttingDown: { false }, events: EventRecorder(component: "kubelet", host: "n") { 0 }, logger: logger,
            onNode: { _ in }, onPodCIDRs: { _ in })
        let task = Task { await agent.run() }
        defer { task.cancel() }
        func ready(_ field: String) -> String? {
            let conditions: [JSON] = client.object(.nodes, "", "n")?["status", "conditions"]?.elements ?? []
            return conditions.first { $0["type"]?.string == "Ready" }?[field]?.string
        }
        try await eventually("the node names the hang") { ready("message") == hang }
        runtime.resume()
        try await eventually("the node is Ready") { ready("status") == "True" }
    }

    @Test func `a hang makes the node unready before thirty seconds have passed`() {
        var health = RuntimeHealth()
        health.recordConditions([], now: 0)
        health.recordHang()
        #expect(health.problem(polledAt: 0, now: .seconds(25)) == nil)
        #expect(health.problem(polledAt: 0, now: .seconds(26)) == hang)
        health.recordConditions([], now: .seconds(27))
        #expect(health.problem(polledAt: 0, now: .seconds(56)) == nil)
    }

    @Test func `a probe that times out fails only if the runtime answered meanwhile`() async throws {
        let runtime = RuntimeClient { _, _, _ throws(RuntimeError) in throw RuntimeError(code: 4, message: "late") }
        let prober = try ProbeExecutor(runtime: runtime, group: MultiThreadedEventLoopGroup.singleton, logger: logger)
        func probe() async -> ProbeResult.Verdict {
            await prober.run(.exec(command: ["true"]), container: [:], id: "c", ip: "127.0.0.1", timeoutSeconds: 1)
                .verdict
        }
        #expect(await probe() == .failure)
        prober.stalls.pollStarted(now: Clock.steady() - .seconds(5))
        #expect(await probe() == .unknown)
        prober.stalls.pollEnded(now: Clock.steady() - .second)
        #expect(await probe() == .failure)
        await prober.shutdown()
    }

    @Test func `a stall that ended during a probe counts for that probe, a quick poll does not`() {
        let stalls = RuntimeStalls()
        stalls.pollStarted(now: .seconds(10))
        stalls.pollEnded(now: .seconds(20))
        stalls.pollStarted(now: .seconds(22))
        stalls.pollEnded(now: .seconds(22) + 1000)
        #expect(stalls.hasStalled(since: .seconds(19), now: .seconds(23)))
        #expect(!stalls.hasStalled(since: .seconds(21), now: .seconds(23)))
    }

    // MARK: supervision

    /// The seconds at which containerd is killed, with one look each second.
    private func kills(during seconds: Int, _ sight: (Int) -> RuntimeSupervision.Sight) -> [Int] {
        var supervision = RuntimeSupervision()
        return (0...seconds).filter { second in
            if case .kill = supervision.step(after: sight(second), now: .seconds(second)) { true } else { false }
        }
    }

    @Test func `each kill doubles the silence before the next, up to a limit`() {
        #expect(kills(during: 1700) { _ in .silent } == [35, 106, 247, 528, 1089, 1650])
    }

    @Test func `a slow containerd that still answers is never killed`() {
        #expect(kills(during: 3600) { $0 % 30 == 0 ? .well : .silent }.isEmpty)
        #expect(kills(during: 3600) { _ in .refusing }.isEmpty)
    }

    @Test func `a calm half hour restores the first patience`() {
        #expect(kills(during: 1100) { (36..<1000).contains($0) ? .well : .silent } == [35, 1070])
        #expect(kills(during: 2100) { (36..<2000).contains($0) ? .well : .silent } == [35, 2035])
    }

    @Test func `the time in which the whole machine was frozen is no silence`() {
        var supervision = RuntimeSupervision()
        let steps = [0, 600, 601].map { (second: Int) in supervision.step(after: .silent, now: .seconds(second)) }
        #expect(steps == [.wait, .wait, .wait])
    }

    @Test func `a start or an import that has not helped is repeated after a pause`() {
        var supervision = RuntimeSupervision()
        let looks: [(Int, RuntimeSupervision.Sight)] = [
            (0, .absent), (1, .absent), (10, .absent), (11, .lacksSandboxImage), (12, .lacksSandboxImage), (13, .well),
            (14, .absent), (15, .lacksSandboxImage)
        ]
        let steps: [RuntimeSupervision.Step] = looks.map { supervision.step(after: $1, now: .seconds($0)) }
        #expect(steps == [.start, .wait, .start, .importSandboxImage, .wait, .wait, .start, .importSandboxImage])
    }
}
