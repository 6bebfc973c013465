// The verdicts on what an operator causes, and the cause that a failed round names.
import API
import ChaosCore
import TestCluster
import Testing

@Suite struct EffectTests {
    private static let web: String = "/apis/apps/v1/namespaces/a/deployments/web"

    private func deployment(_ generation: JSON, variables: JSON = ["a", "b"], replicas: JSON = 2) -> JSON {
        [
            "metadata": ["name": "web", "namespace": "a", "uid": "1", "generation": generation],
            "spec": ["replicas": replicas, "template": ["env": variables]]
        ]
    }

    private func object(_ name: JSON, uid: JSON = "1", finalizers: JSON = [], data: JSON = [:]) -> JSON {
        ["metadata": ["name": name, "namespace": "a", "uid": uid, "finalizers": finalizers], "data": data]
    }

    @Test(arguments: [[], ["deployments:@replacements"], ["deployments:spec.template.env"]])
    func `a new order in a pod template is a rollout, unless it is exempt`(_ ignoring: [String]) throws {
        var calm = try Script(ignoring: ignoring)
        calm.send("PUT", Self.web, deployment(1))
        var (struck, excused) = (calm, calm)
        struck.send("PUT", Self.web, deployment(2, replicas: 3))
        #expect(struck.remedies(.replacement, calm: [calm, calm]) == [])
        struck.send("PUT", Self.web, deployment(3, variables: ["b", "a"], replicas: 3))
        let expected = ignoring.isEmpty ? ["deployments.apps:@replacements"] : []
        #expect(struck.remedies(.replacement, calm: [calm, calm]) == expected)
        #expect(struck.remedies(.replacement, calm: [calm, struck]) == [])
        excused.log.replacements.isExcused = true
        excused.send("PUT", Self.web, deployment(2, variables: ["b", "a"]))
        #expect(excused.remedies(.replacement, calm: [calm, calm]) == [])
    }

    @Test func `the first write to another's workload can roll it out, and another's rollout does not count`() throws {
        let (calm, call) = (try Script(), APICall(method: "PATCH", path: Self.web))
        var (rolled, scaled) = (calm, calm)
        rolled.log.learn(workload: deployment(4), of: call)
        rolled.send("PATCH", Self.web, deployment(5, variables: ["c"]))
        #expect(rolled.remedies(.replacement, calm: [calm, calm]) == ["deployments.apps:@replacements"])
        scaled.send("PUT", Self.web, deployment(1))
        scaled.log.learn(workload: deployment(2, variables: ["c"]), of: call)
        scaled.send("PATCH", Self.web, deployment(3, variables: ["c"], replicas: 3))
        #expect(scaled.remedies(.replacement, calm: [calm, calm]) == [])
    }

    @Test(arguments: [1, 1000, 1_000_000_000] as [Int64])
    func `a number near the present is a time, whatever its field is called`(unit: Int64) throws {
        var log = RestartLog(try Exemptions([]))
        log.isFinished = true
        let (call, now) = (APICall(method: "PUT", path: Script.core + "configmaps/a"), Int64(Timestamp.nowSeconds()))
        func stamped(_ seconds: Int64) -> JSON {
            object("a", data: ["at": .int(seconds * unit), "seen": .string("\(seconds * unit)")])
        }
        log.record(call, before: stamped(now - 60), after: stamped(now))
        #expect(log.changes == [])
        log.record(call, before: stamped(now), after: stamped(1 << 30))
        #expect(log.changes.map(\.text) == ["a write changed data.at, data.seen"])
    }

    @Test func `the cause of a lost Lease is its last refused request`() throws {
        var script = try Script()
        script.elect()
        script.send("GET", "/apis/coordination.k8s.io/v1/namespaces/a/leases/b", status: 503)
        let text = FailureCause.abandonedLock(in: script.log, since: 0)?.text
        #expect(text?.hasPrefix("read leases.coordination.k8s.io a/b was refused with 503") == true)
        script.elect()
        #expect(FailureCause.abandonedLock(in: script.log, since: 0) == nil)
    }

    @Test func `an operator must repair one object of each resource that it has made`() throws {
        var script = try Script()
        for resource in ["secrets", "configmaps"] {
            for name: JSON in ["a", "b"] { script.send("POST", resource, object(name), status: 201) }
        }
        let both = [object("a"), object("b")]
        let drifts = Drift.choices(in: EndState([.secrets: both, .configMaps: both]), after: script.conduct)
        #expect(drifts.map(\.description) == ["configmaps a/b", "secrets a/b"])
        let steps = Drift.steps(drifts, hides: true)
        #expect(steps.map(\.drift) == drifts + [drifts[0]] && steps.map(\.isHidden) == [false, false, true])
    }

    @Test func `a workload may shrink in more steps, but not by more pods`() throws {
        var calm = try Script()
        calm.send("PUT", Self.web, deployment(1, replicas: 3))
        var struck = calm
        calm.send("PUT", Self.web, deployment(2, replicas: 1))
        struck.send("PUT", Self.web, deployment(2, replicas: 2))
        struck.send("PUT", Self.web, deployment(3, replicas: 1))
        #expect(struck.remedies(.replacement, calm: [calm, calm]) == [])
        struck.send(
            "PUT", Self.web + "/scale", ["metadata": ["name": "web", "namespace": "a", "uid": "1"], "spec": [:]])
        #expect(struck.remedies(.replacement, calm: [calm, calm]) == ["deployments.apps:@replacements"])
    }

    @Test func `the deletion of a controller's pod counts, and that of an own duplicate does not`() throws {
        func pod(_ uid: JSON) -> JSON { ["metadata": ["name": "web-x", "generateName": "web-", "uid": uid]] }
        let calm = try Script()
        var struck = calm
        struck.send("POST", "pods", pod("1"), status: 201)
        struck.send("DELETE", "pods/web-x", pod("1"))
        #expect(struck.remedies(.replacement, calm: [calm, calm]) == [])
        struck.send("DELETE", "pods/web-x", pod("2"))
        #expect(struck.remedies(.replacement, calm: [calm, calm]) == ["pods:@replacements"])
    }

    @Test func `a Lease that no replica wins back fails a round that has no other to compare with`() throws {
        var script = try Script()
        script.elect()
        script.log.replicas.lose(try #require(script.log.replicas.locks.keys.first))
        #expect(script.remedies(.recovery) == ["leases.coordination.k8s.io:@leases"])
        script.elect()
        #expect(script.remedies(.recovery) == [])
        script.now = 16_000
        #expect(script.remedies(.recovery).count == 1)
        script.send("PUT", "/apis/coordination.k8s.io/v1/namespaces/a/leases/b", ["spec": ["holderIdentity": ""]])
        #expect(script.remedies(.recovery) == [])
    }

    @Test func `after a restart a new value is a change, and a new time is none`() throws {
        var log = RestartLog(try Exemptions(["secrets:data.note"]))
        log.isFinished = true
        func call(_ method: String, _ name: String) -> APICall {
            APICall(method: method, path: Script.core + "secrets/" + name)
        }
        let before = object("a", data: ["key": "x", "note": "x", "syncTime": 1])
        let stamped = object("a", data: ["key": "x", "note": "y", "syncTime": 2, "seen": "2026-01-01T00:00:00Z"])
        log.record(call("PUT", "a"), before: before, after: stamped)
        log.record(call("DELETE", "absent"), before: .none, after: .none)
        #expect(log.changes == [])
        log.record(call("PUT", "a"), before: before, after: object("a", data: ["key": "y"]))
        log.record(call("PATCH", "b"), before: .none, after: before)
        log.record(call("DELETE", "c"), before: before, after: .none)
        #expect(log.changes.map(\.text) == ["a write changed data.key", "it was created", "it was deleted"])
    }

    @Test(arguments: [[], ["@drift"]])
    func `the drifts are a watched child and an object with a finalizer`(_ ignoring: [String]) throws {
        var script = try Script(ignoring: ignoring)
        let (child, held, unwatched) = (object("child"), object("held", finalizers: ["a/b"]), object("other"))
        script.send("PUT", "pods/held", held)
        script.send("POST", "pods", child, status: 201)
        script.send("POST", "pods", object("gone"), status: 201)
        script.send("POST", "secrets", unwatched, status: 201)
        script.watch()
        let drifts = Drift.choices(in: EndState([.pods: [child, held], .secrets: [unwatched]]), after: script.conduct)
        #expect(drifts.map(\.description) == (ignoring.isEmpty ? ["pods a/child", "pods a/held"] : []))
        guard drifts.count == 2 else { return }
        let lists: [[JSON]] = [[child], [], [object("child", uid: "2")]]
        #expect(lists.map { drifts[0].isAnswered(victim: child, before: [child], now: $0) } == [false, false, true])
        #expect([[held], []].map { drifts[1].isAnswered(victim: held, before: [held], now: $0) } == [false, true])
    }

    private func cause(_ play: (inout Script) -> Void) throws -> String? {
        var (calm, struck) = (try Script(), try Script())
        for name: JSON in ["a", "b"] { calm.send("POST", "configmaps", object(name, uid: name, data: ["k": 1])) }
        play(&struck)
        return FailureCause.find(in: struck.log.journal, calm: [calm.log.journal, calm.log.journal], since: 0)?.text
    }

    @Test func `the cause is the first refused write that never succeeded`() throws {
        let text = try cause { script in
            script.send("POST", "configmaps", object("a"), status: 503)
            script.send("POST", "configmaps", object("a", uid: "a", data: ["k": 1]))
            script.send("POST", "configmaps", object("a"), status: 409)
            for _ in 0..<6 { script.send("POST", "configmaps", object("b"), status: 429) }
        }
        #expect(text == "create configmaps a/b was refused 6 times with 429, and never succeeded")
    }

    @Test func `without such a write the cause is the first difference, and another order is none`() throws {
        func play(_ writes: [(name: JSON, value: JSON)]) throws -> String? {
            try cause { script in
                for (name, value) in writes {
                    script.send("POST", "configmaps", object(name, uid: name, data: ["k": value]))
                }
            }
        }
        #expect(try play([("b", 1), ("a", 1)]) == nil)
        #expect(try play([("a", 1)]) == "the first difference is a missing create configmaps a/b: data.k=1")
        #expect(
            try play([("a", 2), ("b", 1)])
                == "the first difference is in create configmaps a/a: data.k is 2, and without faults 1")
    }

    @Test func `a write of the status shows its own field, and not the user's change of the spec`() throws {
        var script = try Script()
        for step: JSON in [1, 2] {
            let widget: JSON = [
                "metadata": ["uid": "1"], "spec": ["size": step], "status": ["observedGeneration": step]
            ]
            script.send("PUT", "/apis/example.com/v1/namespaces/a/widgets/b/status", widget)
        }
        let last = WriteComparison(script.log.journal, calm: [], began: 0).lines.last
        #expect(last?.hasSuffix("(status): status.observedGeneration=2") == true)
    }

    @Test func `one wrong value is one finding with its copies, its hash and its pods`() throws {
        func state(_ port: Int64, flag: JSON) -> EndState {
            let marks: JSON = ["hash": .string("hash-of-\(port)")]
            return EndState([
                .configMaps: [
                    object("web", data: ["port": .string("\(port)"), "on": flag, "url": .string("a:\(port)/")])
                ],
                .deployments: [
                    [
                        "metadata": ["name": "web", "namespace": "a", "annotations": marks],
                        "spec": ["template": ["port": .int(port)]]
                    ]
                ], .pods: [["metadata": ["generateName": .string("web-\(port)-"), "namespace": "a"]]]
            ])
        }
        let expected = ExpectedState(
            calm: [state(7001, flag: true), state(7001, flag: true)],
            resources: ["configmaps", "deployments.apps", "pods"], exemptions: try Exemptions([]))
        let found = expected.differences(of: state(7000, flag: false), changed: [])
        #expect(found.map(\.remedy) == ["configmaps:data.on", "configmaps:data.port"])
        #expect(found.map(\.consequences.count) == [0, 5])
    }
}
