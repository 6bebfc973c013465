// The components of masters and workers as pods of kube-system: as values, and in a running cluster.
import API
import Controllers
import LeaderWork
import NetHTTP
import ProcessLog
import System
import Testing

@Suite struct ComponentPodTests {
    private static let now = "2026-01-31T13:00:00Z"

    private func master(_ failedChecks: Set<String>?, startedAt: String = "2026-01-31T12:00:00Z") -> ComponentHost {
        var host = ComponentHost(role: .master, name: "m1", address: "10.0.0.1")
        host.failedChecks = failedChecks
        host.startedAt = startedAt
        return host
    }

    /// The pods of a master, once their status was written.
    private func written(_ host: ComponentHost, over present: [String: JSON] = [:]) -> [String: JSON] {
        var pods = present
        for change in ComponentPods(now: Self.now).changes([host], present: present) {
            switch change {
            case .create(let pod), .updateStatus(let pod): pods[pod.name] = pod
            case .remove(let name, _): pods[name] = nil
            }
        }
        return pods
    }

    private func ready(_ pods: [String: JSON]) -> [String] {
        pods.values.filter { $0["status", "containerStatuses"]?.elements.first?["ready"]?.bool == true }.map(\.name)
            .sorted()
    }

    @Test func `each component gets a pod, then its status, then no further write`() {
        let created = written(master([]))
        #expect(
            created.keys.sorted() == [
                "etcd-m1", "kube-apiserver-m1", "kube-controller-manager-m1", "kube-scheduler-m1"
            ])
        #expect(created.values.allSatisfy { ComponentPod.isControlPlane($0) && $0["spec", "nodeName"]?.string == "m1" })
        let reported = written(master([]), over: created)
        #expect(ready(reported).count == 4)
        #expect(ComponentPods(now: "2026-01-31T14:00:00Z").changes([master([])], present: reported) == [])
    }

    @Test func `a pod is looked at only when it does not show its host`() {
        let reported = written(master([]), over: written(master([])))
        func outdated(_ host: ComponentHost, _ pods: [String: JSON]) -> [String] {
            ComponentPods(now: Self.now).outdated([host]) { pods[$0].map { PodView($0) } }.sorted()
        }
        #expect(outdated(master([]), [:]).count == 4)
        #expect(outdated(master([]), written(master([]))).count == 4)
        #expect(outdated(master([]), reported) == [])
        #expect(outdated(master(["shutdown"]), reported) == ["kube-apiserver-m1"])
        #expect(outdated(master([], startedAt: "2026-01-31T12:30:00Z"), reported).count == 4)
        #expect(outdated(master(nil), written(master(nil), over: reported)) == [])
        // The node controller was first: the pod is unready, and its container still counts as ready.
        let marked = reported.mapValues { pod in
            var pod = pod
            pod["status", "conditions"] = [["type": "Ready", "status": "False"]]
            return pod
        }
        #expect(outdated(master(nil), marked).count == 4)
        #expect(ComponentPods(now: Self.now).changes([master([])], among: ["etcd-m1"], present: [:]).count == 1)
    }

    @Test func `a failed check makes its component unready, and a silent master all of them`() {
        let healthy = written(master([]), over: written(master([])))
        #expect(ready(written(master(["shutdown"]), over: healthy)).contains("etcd-m1"))
        #expect(!ready(written(master(["shutdown"]), over: healthy)).contains("kube-apiserver-m1"))
        #expect(ready(written(master(["etcd"]), over: healthy)) == ["kube-controller-manager-m1", "kube-scheduler-m1"])
        #expect(ready(written(master(nil), over: healthy)) == [])
    }

    @Test func `a pod that the node controller made unready becomes ready again`() throws {
        var pods = written(master([]), over: written(master([])))
        pods["etcd-m1"]?["status", "conditions"] = [["type": "Ready", "status": "False"]]
        let again = written(master([]), over: pods)
        let ready = again["etcd-m1"]?["status", "conditions"]?.elements.first { $0["type"] == "Ready" }
        #expect(ready?["status"] == "True")
    }

    @Test func `a process that was started again counts as a restart`() throws {
        let healthy = written(master([]), over: written(master([])))
        let again = written(master([], startedAt: "2026-01-31T12:30:00Z"), over: healthy)
        let container = try #require(again["etcd-m1"]?["status", "containerStatuses"]?.elements.first)
        #expect(container["restartCount"]?.int == 1)
        #expect(container["state", "running", "startedAt"]?.string == "2026-01-31T12:30:00Z")
    }

    @Test func `a worker's pod has kubeadm's label and its Node as owner, and goes with the proxy`() throws {
        var worker = ComponentHost(role: .worker, name: "w1", address: "10.0.0.2")
        let earlier = written(worker, over: written(worker))
        worker.nodeUID = "u1"
        func outdated(_ pods: [String: JSON]) -> Set<String> {
            ComponentPods(now: Self.now).outdated([worker]) { pods[$0].map { PodView($0) } }
        }
        #expect(outdated(earlier) == ["kube-proxy-w1"])
        let pods = written(worker, over: written(worker, over: written(worker, over: earlier)))
        let pod = try #require(pods["kube-proxy-w1"])
        #expect(pod.labels["k8s-app"] == "kube-proxy" && pod.controllerReference?["kind"] == "Node")
        #expect(outdated(pods).isEmpty)
        worker.isWithoutComponents = true
        #expect(outdated(pods) == ["kube-proxy-w1"] && outdated([:]).isEmpty)
        #expect(written(worker, over: pods).isEmpty && written(worker).isEmpty)
    }

    @Test func `a deleted pod is removed, and a pod of others is left alone`() {
        var pods = written(master([]))
        pods["etcd-m1"]?["metadata", "deletionTimestamp"] = .string(Self.now)
        pods["kube-scheduler-m1"]?["metadata", "annotations"] = [:]
        let changes = ComponentPods(now: Self.now).changes([master([])], present: pods)
        #expect(changes.contains(.remove(name: "etcd-m1", uid: "")))
        #expect(changes.count == 3)
    }
}

@Suite struct ProcessLogTests {
    private func line(_ number: Int, _ component: String = "etcd") -> LogLine {
        LogLine(component: component, time: Int64(number) * 1000, text: "line \(number)")
    }

    private func selection(_ query: String) throws -> LogSelection {
        let pairs = query.split(separator: "&").map { $0.split(separator: "=").map(String.init) }
        let request = HTTPRequest(
            method: "GET", target: "/", path: "/", query: pairs.map { (name: $0[0], value: $0[1]) })
        return try LogSelection(request, now: 10_000)
    }

    @Test func `a book has the lines of a component and of the whole process, and drops the oldest`() {
        let book = LogBuffer(bytesMax: 10_000)
        for number in 0..<1000 { book.append(line(number, ["etcd", "", "kube-scheduler"][number % 3])) }
        let (lines, next) = book.lines(of: "etcd")
        #expect(next == 1000 && lines.last == line(999) && lines.count < 200)
        #expect(!lines.contains { $0.component == "kube-scheduler" })
        #expect(book.lines(of: "etcd", from: next).lines == [])
        book.append(line(1000))
        #expect(book.lines(of: "etcd", from: next).lines == [line(1000)])
        book.append(LogLine(component: "", time: 0, text: String(repeating: "x", count: 20_000)))
        #expect(book.lines(of: "etcd").lines.count == 1)
    }

    @Test func `the parameters of a log request select lines`() throws {
        let lines = (0..<10).map { line($0) }
        func text(_ query: String) throws -> String {
            var selection = try selection(query)
            return selection.text(of: lines)
        }
        #expect(try text("").split(separator: "\n").count == 10)
        #expect(try text("tailLines=2") == "line 8\nline 9\n")
        #expect(try text("tailLines=0") == "")
        #expect(try text("sinceSeconds=2") == "line 8\nline 9\n")
        #expect(try text("sinceTime=1970-01-01T00:00:09Z&timestamps=true") == "1970-01-01T00:00:09.000000Z line 9\n")
        #expect(try text("limitBytes=8") == "line 0\nl")
        for wrong in ["tailLines=x", "tailLines=-1", "limitBytes=1e3", "sinceTime=yesterday"] {
            #expect(throws: LogSelectionError.self) { try selection(wrong) }
        }
    }

    @Test func `only the paths of this process's components are answered`() {
        let logs = ComponentLogs(LogBuffer(), host: "m1", components: ["etcd"])
        #expect(logs.component(of: "/containerLogs/kube-system/etcd-m1/etcd") == "etcd")
        for other in [
            "/containerLogs/default/etcd-m1/etcd", "/containerLogs/kube-system/etcd-m2/etcd",
            "/containerLogs/kube-system/etcd-m1/shell", "/containerLogs/kube-system/etcd-m1/etcd/", "/tern/status"
        ] { #expect(logs.component(of: other) == nil) }
    }
}

extension ClusterTests {
    @Test func `kube-system shows the components of every host with their logs`() async throws {
        let cluster = try cluster()
        let names = ["etcd-m1", "kube-apiserver-m2", "kube-controller-manager-m3", "kube-scheduler-m1", "kube-proxy-w1"]
        try await cluster.eventually("all components are ready") {
            let pods = try cluster.json("pods", "-n", "kube-system")["items"]?.elements ?? []
            let ready = pods.filter { Self.condition($0, "Ready")?["status"]?.string == "True" }.map(\.name)
            return ready.count == 14 && names.allSatisfy(ready.contains)
        }
        for (pod, text) in [
            ("kube-apiserver-m1", "master started"), ("etcd-m2", "master started"), ("kube-proxy-w2", "worker started")
        ] {
            let log = try cluster.attempt("logs", "-n", "kube-system", pod)
            #expect(log.status == 0 && log.output.contains(text), "\(pod): \(log)")
        }
        let shell = try cluster.attempt("exec", "-n", "kube-system", "etcd-m1", "--", "sh")
        #expect(shell.output.contains("supports only logs"), "\(shell)")
        try cluster.kubectl("delete", "pod", "-n", "kube-system", "kube-scheduler-m2", "--timeout=30s")
        try await cluster.eventually("a deleted pod is shown again") {
            try cluster.attempt("get", "pod", "-n", "kube-system", "kube-scheduler-m2").status == 0
        }
    }
}
