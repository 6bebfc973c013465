// The machine's shutdown waits for the node's pods: messages of D-Bus, the order of the pods, and the whole of it on a
// real message bus with a login manager of the tests' own.
import API
import Glibc
import Kubelet
import Logging
import NIOPosix
import NodeHost
import Pods
import System
import TestSupport
import Testing

struct BusMessageTests {
    private let call = BusMessage(
        .call, serial: 7,
        [.path: .path("/org/freedesktop/login1"), .member: .string("Inhibit"), .destination: .string("org.x")],
        [.string("shutdown"), .bool(true), .long(1 << 40), .variant(.uint(9)), .int(-1), .file(0), .signature("s")])

    @Test func `a message is read as it was written`() throws {
        let read = try BusMessage(call.encoded)
        #expect(read == call)
        #expect(read.fields[.signature] == .signature("sbtvihg"))
        #expect(
            try read.arguments() == [
                .string("shutdown"), .bool(true), .long(1 << 40), .variant(.uint(9)), .int(-1), .file(0),
                .signature("s")
            ])
        #expect(try BusMessage.size(of: call.encoded + [1, 2, 3]) == call.encoded.count)
        #expect(try BusMessage.size(of: Array(call.encoded.prefix(15))) == nil)
    }

    @Test func `bytes in the order of the specification`() {
        let signal = BusMessage(.signal, serial: 1, [.member: .string("A")], [.bool(true)])
        let fields: [UInt8] = [3, 1, 115, 0, 1, 0, 0, 0, 65, 0, 0, 0, 0, 0, 0, 0, 8, 1, 103, 0, 1, 98, 0]
        #expect(signal.encoded == [108, 4, 0, 1, 4, 0, 0, 0, 1, 0, 0, 0, 23, 0, 0, 0] + fields + [0, 1, 0, 0, 0])
    }

    @Test func `damaged messages are refused, never read beyond their end`() {
        let whole = call.encoded
        for i in whole.indices {
            for byte: UInt8 in [0, 1, 0x7f, 0xff] {
                var damaged = whole
                damaged[i] = byte
                do {
                    guard let size = try BusMessage.size(of: damaged), size == damaged.count else { continue }
                    _ = try BusMessage(damaged).arguments()
                } catch { continue }
            }
            #expect(throws: BusError.self) { try BusMessage(Array(whole[..<i])) }
        }
    }
}

struct ShutdownPlanTests {
    @Test func `critical pods end last, in the last part of the time`() throws {
        let plan = try #require(ShutdownPlan(seconds: 30, criticalSeconds: 10))
        #expect(plan.groups.map(\.seconds) == [20, 10])
        #expect(plan.seconds == 30)
        for (priority, group) in [(-5, 0), (0, 0), (1_999_999_999, 0), (2_000_000_000, 1), (2_000_001_000, 1)] {
            #expect(plan.group(of: Int64(priority)) == group, "\(priority)")
        }
    }

    @Test(arguments: [(0, 0), (-1, 0), (10, 11), (10, -1)]) func `other times are no plan`(all: Int64, last: Int64) {
        #expect(ShutdownPlan(seconds: all, criticalSeconds: last) == nil)
    }
}

@Suite(.enabled(if: canRunBus, "needs dbus-daemon, python3-dbus and python3-gi"), .timeLimit(.minutes(3)))
struct ShutdownGuardTests {
    private func delays(_ root: String) throws -> String {
        Files.exists(root + "/delays") ? try Files.text(root + "/delays") : ""
    }

    /// Runs `body` beside a message bus and a login manager.
    private func withLogind(_ body: (String, pid_t) async throws -> Void) async throws {
        try await withBus("logind.py") { root, logind in
            try await eventually("the login manager") { try delays(root) == "0" }
            try await body(root, logind)
        }
    }

    @Test func `a shutdown waits until the pods have ended, and one that is called off ends with new pods`()
        async throws
    {
        try await withLogind { root, logind in
            let plan = try #require(ShutdownPlan(seconds: 20, criticalSeconds: 5))
            try await NodeBench.with(StillRuntime()) { node in
                var critical = testPod(["priority": 2_000_000_000, "containers": [["name": "c", "image": "i"]]])
                critical["metadata", "uid"] = "critical"
                node.loop.submit(.all([testPod(["containers": [["name": "c", "image": "i"]]]), critical]))
                let shutdown = ShutdownManager(
                    plan, logind: Logind(bus: root + "/bus", settings: root + "/logind.conf.d"),
                    executor: node.executor, loop: node.loop, logger: node.logger)
                let task = Task { await shutdown.run() }
                try await eventually("the shutdown is held back") { try delays(root) == "1" }
                #expect(try Files.text(root + "/logind.conf.d/99-kubelet.conf").contains("InhibitDelayMaxSec=20\n"))
                kill(logind, SIGUSR1)
                try await eventually("the shutdown goes on") { try delays(root) == "0" }
                #expect(node.loop.isShuttingDown)
                let verdicts = await node.loop.query { pods in pods.uids.map { pods.life($0)?.terminationCause?.reason }
                }
                #expect(verdicts == ["Terminated", "Terminated"])
                #expect(await node.loop.query { $0.active } == [])
                kill(logind, SIGUSR2)
                try await eventually("the next shutdown is held back") { try delays(root) == "1" }
                #expect(!node.loop.isShuttingDown)
                task.cancel()
                await task.value
                try await eventually("nothing is held back") { try delays(root) == "0" }
            }
        }
    }
}
