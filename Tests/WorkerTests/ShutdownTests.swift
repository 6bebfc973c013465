// The machine's shutdown waits for the node's pods: messages of D-Bus, the order of the pods, and the whole of it on a
// real message bus with a login manager of the tests' own.
import API
import CRI
import Glibc
import Health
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
    @Test func `a user of volumes stops before a driver, whatever their priorities`() {
        let driver = testPod(["containers": [["volumeMounts": [["mountPropagation": "Bidirectional"]]]]])
        let order = [
            ShutdownStage([:], isCritical: false, hasServedVolumes: true),
            ShutdownStage([:], isCritical: true, hasServedVolumes: true),
            ShutdownStage(driver, isCritical: false, hasServedVolumes: true),
            ShutdownStage(driver, isCritical: true, hasServedVolumes: true),
            ShutdownStage(driver, isCritical: false, hasServedVolumes: false),
            ShutdownStage([:], isCritical: true, hasServedVolumes: false)
        ]
        #expect(order == ShutdownStage.allCases)
    }

    @Test func `critical pods have the last part of the time, and no stage takes all from the next`() throws {
        let plan = try #require(ShutdownPlan(seconds: 30, criticalSeconds: 10))
        #expect(plan.time(for: .others, before: [.criticalOthers], left: .seconds(30)) == .seconds(20))
        #expect(plan.time(for: .criticalOthers, before: [], left: .seconds(30)) == .seconds(10))
        #expect(plan.time(for: .users, before: [.others], left: .seconds(30)) == .seconds(20))
        #expect(plan.time(for: .others, before: [], left: .seconds(9)) == .seconds(6))
        let plain = try #require(ShutdownPlan(seconds: 30, criticalSeconds: 0))
        #expect(plain.time(for: .others, before: [], left: .seconds(30)) == .seconds(30))
        #expect(plain.time(for: .users, before: [.others], left: .seconds(30)) == .seconds(20))
    }

    @Test func `an order lapses unless it is repeated, but a later shutdown still keeps the pods`() {
        let orders = PauseOrders()
        #expect(orders.receive(upTo: .users, now: 0) == [])
        orders.report(finished: .users)
        #expect(orders.receive(upTo: .users, now: .seconds(50)) == nil)
        #expect(orders.receive(upTo: .others, now: .seconds(50)) == [])
        #expect(orders.wanted(now: .seconds(100)) == .others && orders.wanted(now: .seconds(110)) == nil)
        #expect(orders.beginShutdown(now: .seconds(600)))
        orders.endPause { Issue.record("the pods start while the machine goes down") }
        orders.cancelShutdown()
        #expect(!orders.beginShutdown(now: .seconds(601)))
    }

    @Test(arguments: [0, 143] as [Int32], [true, false])
    func `a paused pod that is never restarted runs again, after a boot or when the pause is called off`(
        code: Int32, boots: Bool
    ) {
        let pod = testPod(["restartPolicy": "Never", "containers": [["name": "c", "image": "img"]]])
        var stage = PodStage(pod)
        stage.settle()
        stage.life.pause(graceSeconds: .max)
        #expect(
            stage.life.decide(now: stage.now).actions == [
                .killContainer(name: "c", id: "c1", graceSeconds: 30, reason: .podEnds)
            ])
        stage.exit("c", code: code, tells: false)
        stage.containers[0].isInterrupted = true
        _ = stage.life.finished(.containerKilled(name: "c", id: "c1", stage.containers[0]), now: stage.now)
        stage.settle()
        #expect(stage.takeLog().last == "stop sandbox" && stage.releases == 1 && !stage.life.holdsVolumes)
        #expect(stage.status["containerStatuses"]?.elements.first?["state", "waiting"] != nil, "\(stage.status)")
        if boots { stage.life = PodLife(pod: pod, hostIPs: [], now: stage.now) } else { stage.life.resume() }
        stage.observe()
        stage.settle()
        #expect(stage.log.first == "prepare" && stage.log.last == "start c#1", "\(stage.log)")
        stage.exit("c", code: 0)
        #expect(stage.status["phase"] == "Succeeded")
    }

    @Test func `a paused container does not show as terminated while its next run is created`() {
        var stage = PodStage(testPod(["restartPolicy": "Never", "containers": [["name": "c", "image": "img"]]]))
        stage.settle()
        stage.exit("c", code: 0, tells: false)
        var next = stage.containers[0]
        (next.status.id, next.status.attempt, next.status.state) = ("c2", 1, .created)
        next.status.createdAt += 1
        stage.containers[0].isInterrupted = true
        stage.containers.append(next)
        stage.observe()
        #expect(stage.status["containerStatuses"]?.elements.first?["state", "waiting"] != nil, "\(stage.status)")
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

    @Test(arguments: [("unattended-upgrades-logind-maxdelay.conf", true), ("zzz.conf", false)])
    func `another program's lower limit never switches the delay off, and one that wins is reported`(
        file: String, isRaised: Bool
    ) async throws {
        try await withLogind { root, _ in
            try Files.makeDirectory(root + "/logind.conf.d")
            try Files.write("[Login]\nInhibitDelayMaxSec=30\n", to: "\(root)/logind.conf.d/\(file)")
            let plan = try #require(ShutdownPlan(seconds: 120, criticalSeconds: 5))
            try await NodeBench.with(StillRuntime()) { node in
                let shutdown = ShutdownManager(
                    plan, logind: Logind(bus: root + "/bus", settings: root + "/logind.conf.d"),
                    executor: node.executor, loop: node.loop, logger: node.logger)
                let task = Task { await shutdown.run() }
                try await eventually("the shutdown is held back") { try delays(root) == "1" }
                let failure = "systemd-logind gives its pods 30 s to stop at a shutdown, and not 120 s"
                #expect(shutdown.outcome == (isRaised ? .passed : .failed(failure)))
                task.cancel()
                await task.value
            }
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
                critical["metadata", "ownerReferences"] = [["kind": "DaemonSet", "controller": true]]
                node.loop.submit(.all([testPod(["containers": [["name": "c", "image": "i"]]]), critical]))
                let shutdown = ShutdownManager(
                    plan, logind: Logind(bus: root + "/bus", settings: root + "/logind.conf.d"),
                    executor: node.executor, loop: node.loop, logger: node.logger)
                let task = Task { await shutdown.run() }
                try await eventually("the shutdown is held back") { try delays(root) == "1" }
                #expect(try Files.text(root + "/logind.conf.d/zz-tern.conf").contains("InhibitDelayMaxSec=20\n"))
                #expect(shutdown.outcome == .passed)
                kill(logind, SIGUSR1)
                try await eventually("the shutdown goes on") { try delays(root) == "0" }
                #expect(node.loop.isShuttingDown)
                let verdicts = await node.loop.query { pods in pods.uids.map { pods.life($0)?.terminationCause?.reason }
                }
                #expect(verdicts == ["Terminated", nil], "a pod without a controller stays")
                #expect(await node.loop.query { $0.active } == ["u1"])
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
