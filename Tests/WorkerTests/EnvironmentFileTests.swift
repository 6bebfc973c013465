// Names of hosts and variables from files of a volume.
import API
import CRI
import Glibc
import Kubelet
import Pods
import Synchronization
import System
import Testing

struct EnvironmentFileTests {
    private static let text = """
        # written by an init container
        A='one'   # first
          B='two
        lines = "kept"'
        EMPTY=''
        CUT= 'nothing'
        A='second'
        """

    @Test func `values stand in single quotes and may have several lines`() throws {
        #expect(try EnvironmentFile.value("A", in: Self.text) == "one")
        #expect(try EnvironmentFile.value("B", in: Self.text) == "two\nlines = \"kept\"")
        for key in ["EMPTY", "CUT", "NONE", "lines"] { #expect(try EnvironmentFile.value(key, in: Self.text) == nil) }
    }

    @Test(arguments: ["A", "='x'", "A ='x'", "A=x", "A=\"x\"", "A='x' y", "A='x", "A='x\n\ny"])
    func `anything else is refused with its line`(_ line: String) {
        do {
            _ = try EnvironmentFile.value("Z", in: "# comment\n\(line)")
            Issue.record("accepted")
        } catch { #expect(error.message.contains("line 2")) }
    }

    private func start(_ reference: JSON, _ file: (String) throws -> Void) async throws -> (PodOutcome, String?) {
        var result: (PodOutcome, String?) = (.none, nil)
        try await ExecutorBench.with { bench in
            let pod = testPod([
                "containers": [
                    [
                        "name": "c", "image": "i:1", "env": [["name": "V", "valueFrom": ["fileKeyRef": reference]]],
                        "volumeMounts": [["name": "d", "mountPath": "/d"]]
                    ]
                ],
                "volumes": [["name": "d", "emptyDir": [:]]]
            ])
            _ = await bench.executor.run(.prepare, bench.context(pod))
            try file(bench.root + "/lib/pods/u1/volumes/kubernetes.io~empty-dir/d")
            let outcome = await bench.executor.run(
                .startContainer(name: "c", attempt: 0, sandboxID: "s"), bench.context(pod))
            let variables = bench.runtime.state.withLock { $0.configs["id-c"]?.environment }
            result = (outcome, variables?.first { $0.name == "V" }?.value)
        }
        return result
    }

    @Test func `a container gets a variable from a file of its pod, and from nowhere else`() async throws {
        let reference: JSON = ["volumeName": "d", "path": "env", "key": "A"]
        #expect(try await start(reference) { try Files.write(Self.text, to: $0 + "/env") }.1 == "one")
        let outside = try await start(reference) { try Files.link("/etc/hostname", at: $0 + "/env") }
        let pipe = try await start(reference) { #expect(mkfifo($0 + "/env", 0o600) == 0) }
        let absent = try await start(reference) { _ in }
        for (outcome, value) in [outside, pipe, absent] {
            #expect(value == nil)
            guard case .containerFailed(_, let reason, _, _) = outcome else {
                Issue.record("\(outcome)")
                continue
            }
            #expect(reason == "CreateContainerConfigError")
        }
        var optional = reference
        optional["optional"] = true
        guard case .containerStarted = try await start(optional, { _ in }).0 else {
            Issue.record("an optional file is needed")
            return
        }
    }
}

extension EnvironmentFileTests {
    @Test func `an absolute path begins at the volume`() async throws {
        let reference: JSON = ["volumeName": "d", "path": "/env", "key": "A"]
        #expect(try await start(reference) { try Files.write(Self.text, to: $0 + "/env") }.1 == "one")
    }

    @Test func `a volume that no container mounts has no file`() async throws {
        let (outcome, _) = try await start(["volumeName": "other", "path": "env", "key": "A"]) { _ in }
        let message: String = "cannot find the volume \"other\" referenced by FileKeyRef"
        #expect(outcome == .containerFailed(name: "c", reason: "CreateContainerConfigError", message: message, nil))
    }
}

struct HostnameTests {
    @Test func `a pod in the node's network needs no name of its own`() {
        let long: String = String(repeating: "s", count: 60)
        let pod: JSON = testPod(["hostNetwork": true, "setHostnameAsFQDN": true, "subdomain": .string(long)])
        #expect(SandboxSettings.hostnameProblem(pod, domain: "cluster.local") == nil)
    }

    @Test func `an override is the whole name`() {
        let pod = testPod(["hostnameOverride": "db.example", "hostname": "x", "subdomain": "s"])
        #expect(SandboxSettings.hostname(pod, domain: "cluster.local") == "db.example")
        #expect(HostsFile.text(pod, podIPs: ["10.0.0.9"], hostFile: "", domain: "c").contains("10.0.0.9\tdb.example\n"))
    }

    @Test func `a full name that is too long for the kernel fails the sandbox`() async throws {
        try await ExecutorBench.with { bench in
            let long = String(repeating: "s", count: 60)
            let pod = testPod(["setHostnameAsFQDN": true, "subdomain": .string(long)])
            guard
                case .sandboxFailed(let message) = await bench.executor.run(.runSandbox(attempt: 0), bench.context(pod))
            else {
                Issue.record("the sandbox runs")
                return
            }
            #expect(message.contains("is too long (64 characters is the max, 90 characters requested)"))
        }
    }
}

struct DownwardLimitTests {
    @Test func `a limit of 0 is none, and a volume does not show the pod's limit`() throws {
        var facts: PodFacts = PodFacts()
        facts.allocatableMemoryBytes = 4096
        let container: JSON = ["name": "c", "resources": ["limits": ["memory": "0"]]]
        let pod: JSON = testPod(["resources": ["limits": ["memory": "1Ki"]], "containers": [container]])
        let reference: JSON = ["resource": "limits.memory", "containerName": "c"]
        #expect(try DownwardFields.resource(reference, pod, container: .some(container), facts) == "1024")
        #expect(try DownwardFields.resource(reference, pod, container: .none, facts) == "4096")
    }

    @Test func `a container without a limit shows the pod's, then the node's`() throws {
        var facts = PodFacts()
        (facts.allocatableMilliCPU, facts.allocatableMemoryBytes) = (1500, 1 << 30)
        let pod = testPod(["resources": ["limits": ["memory": "64Mi"]], "containers": [["name": "c"]]])
        func value(_ resource: String) throws -> String {
            try DownwardFields.resource(["resource": .string(resource)], pod, container: ["name": "c"], facts)
        }
        #expect(try value("limits.memory") == "67108864")
        #expect(try value("limits.cpu") == "2")
        #expect(try value("requests.memory") == "0")
    }
}
