// A write that times out may still commit. The loops and the scheduler must not decide again as if it had failed.
import API
import APIServer
import Controllers
import Scheduler
import Testing

@Suite(.serialized, .timeLimit(.minutes(3)))
struct UnknownOutcomeTests {
    private func withCluster(_ body: (LoopsCluster) async throws -> Void) async throws {
        let cluster = try await LoopsCluster()
        do {
            try await body(cluster)
        } catch {
            await cluster.stop()
            throw error
        }
        await cluster.stop()
    }

    @Test(arguments: [true, false])
    func `a loop plans again only when its caches show the write that timed out`(isCreation: Bool) async throws {
        try await withCluster { cluster in
            let object: JSON = [
                "apiVersion": "v1", "kind": "Endpoints", "metadata": ["name": "e", "namespace": "default"]
            ]
            let caches = cluster.controllers.caches
            if !isCreation {
                _ = try await cluster.make(.endpoints, object)
                try await cluster.until("the cache shows it") { caches.endpoints.get("default/e") != nil }
            }
            let served = ServedResources(current: { [] }, onChange: { _ in })
            let options = ControllerOptions(identity: "m1", rootCA: "", served: served)
            let setup = ControllerSetup(caches, GarbageCollector(cluster.client, served), options)
            let target = Target(namespace: "default", name: "e", uid: "")
            let change: Change = isCreation ? .create(.endpoints, object) : .delete(.endpoints, target, DeleteOptions())
            let (plans, output) = AsyncStream.makeStream(of: Bool.self)
            let loop = Loop("test", setup, seed: { ["default/e"] }) { key, leader in
                let isDone = (caches.endpoints.get(key) != nil) == isCreation
                output.yield(isDone)
                return await leader.perform(isDone ? [] : [change])
            }
            let client = TermClient(cluster.client)
            client.timeOutNextWrite(of: .endpoints)
            let recorder = EventRecorder(component: "test", now: loopsNow)
            loop.activate(ActingLeader(client: client, recorder: recorder, component: "test", now: loopsNow))
            var seen: [Bool] = []
            for await isDone in plans.prefix(2) { seen.append(isDone) }
            loop.deactivate()
            #expect(seen == [false, true])
        }
    }

    @Test func `the scheduler keeps the room of a pod whose binding timed out`() async throws {
        try await withCluster { cluster in
            try await cluster.join("w1")
            func make(_ name: String, cpu: String) async throws {
                var object = pod(name, cpu: cpu)
                for field in ["uid", "resourceVersion", "creationTimestamp"] { object["metadata", field] = nil }
                _ = try await cluster.make(.pods, object)
            }
            func bound() async throws -> [String] {
                try await cluster.pods().filter { $0["spec", "nodeName"] != nil }.map(\.name)
            }
            try await make("first", cpu: "100m")
            try await cluster.until("the node takes pods") { try await bound() == ["first"] }
            let client = TermClient(cluster.client)
            client.timeOutNextWrite(of: .pods, subresource: "binding")
            try await cluster.deactivate()
            for name in ["big-a", "big-b"] { try await make(name, cpu: "3") }
            cluster.scheduler.activate(client: client)
            try await cluster.until("a big pod is bound") { try await bound().count > 1 }
            try await make("last", cpu: "100m")
            try await cluster.until("the last pod is bound") { try await bound().contains("last") }
            let names = try await bound()
            #expect(names.count == 3, "\(names)")
        }
    }

    @Test(arguments: [[404], [504, 409]])
    func `the scheduler binds a pod that still waits after a refusal`(codes: [Int]) async throws {
        try await withCluster { cluster in
            try await cluster.join("w1")
            func make(_ name: String) async throws {
                var object = pod(name, cpu: "100m")
                for field in ["uid", "resourceVersion", "creationTimestamp"] { object["metadata", field] = nil }
                _ = try await cluster.make(.pods, object)
            }
            func nodes() async throws -> [String] {
                try await cluster.pods().compactMap { $0["spec", "nodeName"]?.string }
            }
            try await make("first")
            try await cluster.until("the node takes pods") { try await nodes().count == 1 }
            let client = TermClient(cluster.client)
            client.refuseBindings(with: codes.map { Status.failure($0 == 409 ? "Conflict" : "", "no", code: $0) })
            try await cluster.deactivate()
            try await make("refused")
            cluster.scheduler.activate(client: client)
            try await cluster.until("the refused pod is bound") { try await nodes().count == 2 }
            let bound = try await nodes()
            #expect(bound == ["w1", "w1"])
        }
    }
}
