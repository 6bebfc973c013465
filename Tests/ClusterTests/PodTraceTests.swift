// The rules behind `tern trace pod` and `tern dashboard`, as values.
import API
import Operations
import Testing

@Suite struct PodTraceTests {
    private static let now = 1.7e9 + 100

    private func pod(_ status: JSON, spec: JSON = ["nodeName": "w1"]) -> JSON {
        [
            "metadata": [
                "name": "web", "namespace": "shop", "uid": "u1",
                "creationTimestamp": .string(Timestamp.text(1.7e9))
            ], "spec": spec, "status": status
        ]
    }

    private func event(_ reason: String, _ message: String, count: Int64 = 1) -> JSON {
        [
            "type": "Warning", "reason": .string(reason), "message": .string(message), "count": .int(count),
            "lastTimestamp": .string(Timestamp.text(1.7e9 + 30)), "source": ["component": "kubelet"]
        ]
    }

    private func trouble(_ pod: JSON, _ events: [JSON] = [], node: JSON? = nil) -> Finding? {
        PodTrouble(pod: pod, events: events, node: node, now: Self.now).finding
    }

    private func unscheduled(_ message: String) -> JSON {
        pod(
            [
                "phase": "Pending",
                "conditions": [["type": "PodScheduled", "status": "False", "message": .string(message)]]
            ], spec: [:])
    }

    private func waiting(_ reason: String) -> JSON {
        pod([
            "phase": "Pending",
            "containerStatuses": [["name": "c", "state": ["waiting": ["reason": .string(reason), "message": "why"]]]]
        ])
    }

    // MARK: Causes

    @Test(arguments: [
        ("0/2 nodes are available: 2 Insufficient cpu.", "kubectl describe nodes"),
        ("0/2 nodes are available: 2 node(s) had untolerated taint(s).", "kubectl get nodes -o custom-columns"),
        ("0/2 nodes are available: 2 node(s) didn't match Pod's node affinity/selector.", "--show-labels"),
        ("0/1 nodes are available: pod has unbound immediate PersistentVolumeClaims.", "-n shop get pvc"),
        ("no nodes available to schedule pods", "tern token create --join worker")
    ])
    func `a refusal of the scheduler leads to the command that helps`(_ message: String, _ command: String) {
        let found = trouble(unscheduled(message))
        #expect(found?.trouble == message)
        #expect(found?.remedy?.contains(command) == true)
    }

    @Test(arguments: [
        ("CrashLoopBackOff", "kubectl -n shop logs web --previous"),
        ("ImagePullBackOff", "kubectl -n shop set image deployment/web c=IMAGE"),
        ("CreateContainerConfigError", "get configmaps,secrets")
    ])
    func `a container that does not start leads to the command that helps`(_ reason: String, _ command: String) {
        var pod = waiting(reason)
        pod["metadata", "labels"] = ["pod-template-hash": "7d9c"]
        pod["metadata", "ownerReferences"] = [["kind": "ReplicaSet", "name": "web-7d9c", "controller": true]]
        let found = trouble(pod)
        #expect(found?.trouble == "\(reason): why")
        #expect(found?.remedy?.contains(command) == true)
    }

    @Test func `a registry that the node does not trust leads to the workers' settings`() {
        let state: JSON = ["waiting": ["reason": "ErrImagePull", "message": "x509: certificate signed by unknown CA"]]
        let found = trouble(pod(["phase": "Pending", "containerStatuses": [["name": "c", "state": state]]]))
        #expect(found?.remedy?.hasPrefix("tern config set workers -- --registry-config FILE") == true)
    }

    @Test func `the remedy for a silent node of the development cluster is a command of tern`() {
        var sources = PodTrace.Sources(pod: pod(["phase": "Pending"], spec: ["nodeName": "w1"]))
        let waiting = PodTrace(sources, now: Self.now).tree
        #expect(PodTrace.adapted(waiting, to: .development) == waiting)
        sources.node = ["metadata": ["name": "w1"]]
        let tree = PodTrace(sources, now: Self.now).tree
        #expect(PodTrace.adapted(tree, to: .machines)["remedy"]?.string?.hasPrefix("systemctl restart") == true)
        #expect(PodTrace.adapted(tree, to: .development)["remedy"]?.string?.hasPrefix("tern restart w1;") == true)
    }

    @Test func `volumes, a silent node, a failed probe and a finalizer are found`() {
        let preparing = pod(["phase": "Pending"])
        let mount = trouble(preparing, [event("FailedMount", "configmap \"x\" not found")])
        #expect(mount?.trouble == "FailedMount: configmap \"x\" not found")
        #expect(mount?.remedy == "kubectl -n shop get pvc,configmaps,secrets")
        let node: JSON = [
            "metadata": ["name": "w1"],
            "status": ["conditions": [["type": "Ready", "status": "Unknown", "message": "no heartbeat"]]]
        ]
        #expect(trouble(preparing, node: node)?.trouble == "its node w1 is not ready: no heartbeat")
        let ready: JSON = ["type": "Ready", "status": "False", "lastTransitionTime": .string(Timestamp.text(1.7e9))]
        let unready = pod(["phase": "Running", "conditions": [ready]])
        let probe = trouble(unready, [event("Unhealthy", "Readiness probe failed: 503")])
        #expect(probe?.trouble == "it runs and is not ready: Readiness probe failed: 503")
        var ending = unready
        ending["metadata", "deletionTimestamp"] = .string(Timestamp.text(1.7e9))
        ending["metadata", "finalizers"] = ["shop/backup"]
        #expect(trouble(ending)?.trouble?.contains("shop/backup") == true)
    }

    @Test func `doctor names a pod that has waited over a minute for its sandbox, without events`() {
        func starting(_ status: String, since seconds: Double) -> JSON {
            let sandbox: JSON = [
                "type": "PodReadyToStartContainers", "status": .string(status),
                "lastTransitionTime": .string(Timestamp.text(Self.now - seconds))
            ]
            return pod(["phase": "Pending", "conditions": [sandbox]])
        }
        let found = Diagnosis.pods([starting("False", since: 90)], now: Self.now).first
        #expect(found?.trouble == "it has waited 90 s for its volumes, sandbox or network")
        #expect(found?.remedy?.hasPrefix("kubectl -n shop describe pod web") == true)
        #expect(trouble(starting("False", since: 30)) == nil)
        #expect(trouble(starting("True", since: 90)) == nil)
    }

    @Test func `a pod that runs, has ended or is on its way has no trouble`() {
        let ready: JSON = ["type": "Ready", "status": "True", "lastTransitionTime": .string(Timestamp.text(1.7e9))]
        #expect(trouble(pod(["phase": "Running", "conditions": [ready]])) == nil)
        #expect(trouble(pod(["phase": "Succeeded"])) == nil)
        #expect(trouble(pod(["phase": "Pending"])) == nil)
        #expect(trouble(waiting("ContainerCreating")) == nil)
        #expect(trouble(pod(["phase": "Pending"], spec: [:])) != nil, "a pod without a node for a minute is stuck")
    }

    // MARK: Steps

    private func sources() -> PodTrace.Sources {
        let ready: JSON = ["type": "Ready", "status": "True", "lastTransitionTime": .string(Timestamp.text(1.7e9 + 1))]
        let scheduled: JSON = [
            "type": "PodScheduled", "status": "True", "lastTransitionTime": .string(Timestamp.text(1.7e9))
        ]
        return PodTrace.Sources(pod: pod(["phase": "Running", "conditions": [ready, scheduled]]))
    }

    @Test func `journals and the kubelet's record become one table in the order of time`() throws {
        var sources = sources()
        let began = 1.7e9 + 0.5
        sources.writes = [
            [
                "master": "m2", "action": "bind", "user": "system:kube-scheduler", "manager": "",
                "began": .double(began + 0.01), "proposed": .double(began + 0.011), "committed": .double(began + 0.012)
            ],
            [
                "master": "m1", "action": "create", "user": "jane", "manager": "kubectl-run", "request": "r1",
                "began": .double(began), "proposed": .double(began + 0.001), "committed": .double(began + 0.003),
                "revision": 12
            ]
        ]
        sources.kubelet = [
            "steps": [
                ["part": "sandbox", "text": "runs", "at": .double(began + 0.02), "seconds": 0.1, "failed": false],
                ["part": "status", "text": "Running, ready", "at": .double(began + 0.4), "seconds": 0.002]
            ]
        ]
        sources.events = [event("BackOff", "again", count: 3)]
        let trace = PodTrace(sources, now: Self.now)
        #expect(trace.trouble == nil)
        #expect(
            trace.steps.map(\.part) == ["client", "API server", "store", "scheduler", "sandbox", "status", "kubelet"])
        #expect(abs(try #require(trace.readySeconds) - 0.402) < 0.001)
        let lines = PodTraceTable.lines(trace.tree)
        #expect(lines[0] == "pod shop/web on w1: Running, ready after 402 ms")
        #expect(lines[2].contains("kubectl-run (jane), request r1"))
        #expect(lines[4].contains("revision 12"))
        #expect(lines.last?.contains("~30 s") == true && lines.last?.contains("(3 times)") == true)
    }

    @Test func `a binding that a dead master took with it stands between its neighbours`() {
        var sources = sources()
        sources.writes = [
            ["master": "m1", "action": "create", "began": .double(1.7e9 + 0.3), "proposed": .double(1.7e9 + 0.31)]
        ]
        sources.kubelet = ["steps": [["part": "kubelet", "text": "", "at": .double(1.7e9 + 0.4), "seconds": 0]]]
        sources.events = [event("FailedScheduling", "early")]
        sources.events[0]["lastTimestamp"] = .string(Timestamp.text(1.7e9))
        let trace = PodTrace(sources, now: Self.now)
        #expect(trace.steps.map(\.part) == ["client", "API server", "scheduler", "kubelet", "kubelet"])
        #expect(trace.steps.last?.isFailure == true)
    }

    @Test func `steps that no process remembers are taken from the pod, to the second`() {
        let trace = PodTrace(sources(), now: Self.now)
        #expect(trace.steps.map(\.part) == ["API server", "scheduler", "status"])
        #expect(trace.steps.allSatisfy { $0.isRounded })
        #expect(trace.readySeconds == nil)
        #expect(PodTrace(PodTrace.Sources(pod: [:]), now: 0).steps.count == 1)
        #expect(PodTraceTable.lines([:]).count == 2)
    }

    @Test func `a terminal gets no control characters from a user's text`() {
        var sources = sources()
        sources.events = [event("Evil", "\u{1B}[2J\u{7}gone\nnext")]
        let text = PodTraceTable.lines(PodTrace(sources, now: Self.now).tree).joined()
        #expect(!text.contains("\u{1B}") && !text.contains("\n") && text.contains("gone next"))
    }
}
