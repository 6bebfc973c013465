// The kubelet's record of the steps of a pod's start.
import API
import CRI
import Kubelet
import Logging
import NIOCore
import NIOPosix
import NetHTTP
import Pods
import Synchronization
import Testing
import Tracing

struct StepLogTests {
    private func parts(_ json: JSON?) -> [String] { (json?["steps"]?.elements ?? []).compactMap { $0["part"]?.string } }

    @Test func `a start leaves one step for volumes, image, creation and start, with its time`() async throws {
        try await ExecutorBench.with { bench in
            let pod = testPod(["containers": [["name": "c", "image": "img", "imagePullPolicy": "IfNotPresent"]]])
            let steps = bench.executor.steps
            steps.recordArrival(pod)
            steps.recordArrival(pod)
            let context = bench.context(pod)
            _ = await bench.executor.run(.prepare, context)
            _ = await bench.executor.run(.runSandbox(attempt: 0), context)
            _ = await bench.executor.run(.startContainer(name: "c", attempt: 0, sandboxID: "s"), context)
            let json = steps.json(pod.uid)
            #expect(
                parts(json) == ["kubelet", "volumes", "sandbox", "network", "image", "container", "container"])
            let times = (json?["steps"]?.elements ?? []).compactMap { $0["at"]?.double }
            #expect(times == times.sorted())
            #expect(times.allSatisfy { $0 > 1.7e9 })
            #expect(steps.json("other") == nil)
        }
    }

    @Test func `a step that fails says why`() async throws {
        try await ExecutorBench.with { bench in
            bench.runtime.state.withLock { $0.refused["runSandbox"] = RuntimeError(code: 2, message: "no network") }
            let pod = testPod(["containers": [["name": "c", "image": "img"]]])
            _ = await bench.executor.run(.runSandbox(attempt: 0), bench.context(pod))
            let step = bench.executor.steps.json(pod.uid)?["steps"]?[0]
            #expect(step?["failed"] == true)
            #expect(step?["text"]?.string?.contains("no network") == true)
        }
    }

    @Test func `steps continue the trace that the pod's annotation names, and reach a collector`() async throws {
        let group = MultiThreadedEventLoopGroup.singleton
        let received = Mutex<[UInt8]>([])
        let collector = HTTPServer(
            configuration: HTTPServerConfiguration(host: "127.0.0.1", port: 0),
            service: HTTPClosureService { request, response in
                received.withLock { $0 += Array(request.body.readableBytesView) }
                response.send(status: 200, headers: [], body: ByteBuffer())
            }, group: group)
        let port = try await collector.start()
        let settings = try TracerSettings(url: "http://127.0.0.1:\(port)", share: 0)
        let tracer = try Tracer(
            settings, service: "tern-worker", instance: "n", group: group, logger: Logger(label: "tracer"))
        let log = StepLog(nodeName: "n", tracer: tracer)
        let header = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
        let annotations: JSON = [TraceContext.annotation: .string(header)]
        log.record("sandbox", "runs", ["metadata": ["uid": "u1", "annotations": annotations]], StepStartTime())
        log.record("hidden", "not traced", ["metadata": ["uid": "u2"]], StepStartTime())
        await tracer.stop()
        await collector.stop(grace: .milliseconds(100))
        let report = received.withLock { $0 }
        let trace: [UInt8] = [0x0a, 0xf7, 0x65, 0x19, 0x16, 0xcd, 0x43, 0xdd, 0x84, 0x48, 0xeb, 0x21, 0x1c, 0x80]
        #expect(report.contains(trace))
        #expect(report.contains(Array("sandbox".utf8)))
        #expect(!report.contains(Array("hidden".utf8)))
        #expect(tracer.counts == (1, 0))
    }

    @Test func `memory is limited by pods, and by steps of one pod, of which the first stay`() {
        let log = StepLog(nodeName: "n")
        func pod(_ uid: String) -> JSON { ["metadata": ["uid": .string(uid)]] }
        for number in 0..<100 { log.record("\(number)", "", pod("many"), StepStartTime()) }
        let kept = parts(log.json("many"))
        #expect(kept.count == StepLog.stepsMax)
        #expect(kept.first == "0" && kept.last == "99")
        for number in 0..<StepLog.podsMax { log.record("x", "", pod("\(number)"), StepStartTime()) }
        #expect(log.json("many") == nil)
        #expect(log.json("0") != nil)
        log.record("x", "", pod("new"), StepStartTime())
        #expect(log.json("0") == nil)
        #expect(log.json("1") != nil)
    }
}
