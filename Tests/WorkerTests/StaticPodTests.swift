// From files to static pods: names, uids, refusals, and files that are half written, hidden or hostile.
import API
import Glibc
import Kubelet
import Logging
import NIOCore
import NIOPosix
import NetHTTP
import Pods
import Synchronization
import System
import Testing

private let schema = SchemaTable()

let webManifest = """
    apiVersion: v1
    kind: Pod
    metadata:
      name: web
      labels: {app: web}
    spec:
      containers:
      - name: c
        image: img
        ports: [{containerPort: 80, hostPort: 8080}]
        readinessProbe: {httpGet: {port: 80}}
        volumeMounts: [{name: data, mountPath: /data}]
      volumes:
      - name: data
        hostPath: {path: /srv}

    """

func staticPod(
    _ text: String, from source: ManifestSource = .file, at place: String = "/m/web.yaml", node: String = "N1"
) throws(ManifestError) -> JSON {
    try StaticPod.make(
        try ManifestText.pod(Array(text.utf8)), from: source, at: place, nodeName: node, seenAt: .seconds(1), schema)
}

struct StaticPodTests {
    @Test func `a manifest gives a pod with the node's name, a uid of its content and upstream's marks`() throws {
        let pod = try staticPod(webManifest)
        #expect(pod.name == "web-n1")
        #expect(pod.namespace == "default")
        #expect(pod.uid.count == 32)
        #expect(pod["spec", "nodeName"] == "N1")
        #expect(pod.labels == ["app": "web"])
        #expect(pod.annotations["kubernetes.io/config.source"] == "file")
        #expect(pod.annotations["kubernetes.io/config.hash"] == pod.uid)
        #expect(pod.annotations["kubernetes.io/config.seen"] == "1970-01-01T00:00:01.000000Z")
        #expect(pod["spec", "restartPolicy"] == "Always")
        #expect(pod["spec", "tolerations"] == [["operator": "Exists", "effect": "NoExecute"]])
        #expect(PodSpec(pod).isCritical)
    }

    @Test func `the uid follows from content, place and node, and from nothing else`() throws {
        let uid = try staticPod(webManifest).uid
        let same =
            "# a comment\nkind: Pod\napiVersion: v1\n"
            + webManifest.split(separator: "\n").dropFirst(2)
            .joined(separator: "\n")
        #expect(try staticPod(same).uid == uid)
        #expect(try staticPod(webManifest.replacing("image: img", with: "image: other")).uid != uid)
        #expect(try staticPod(webManifest, at: "/m/other.yaml").uid != uid)
        #expect(try staticPod(webManifest, from: .http).uid != uid)
        #expect(try staticPod(webManifest, node: "n2").uid != uid)
    }

    @Test func `a manifest cannot set a uid, an owner, a deletion or the marks of a mirror`() throws {
        let pod = try staticPod(
            """
            {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "uid": "../x", "finalizers": ["a/b"],
             "deletionTimestamp": "2026-01-01T00:00:00Z", "ownerReferences": [{"apiVersion": "v1", "kind": "Node",
             "name": "x", "uid": "y"}], "annotations": {"kubernetes.io/config.mirror": "x", "k": "v"}},
             "spec": {"containers": [{"name": "c", "image": "i"}]}, "status": {"phase": "Failed"}}
            """)
        #expect(pod["metadata"]?.object?.keys.sorted() == ["annotations", "name", "namespace", "uid"])
        #expect(pod.uid.count == 32)
        #expect(pod.annotations["kubernetes.io/config.mirror"] == nil)
        #expect(pod.annotations["k"] == "v")
        #expect(pod["status", "phase"] == "Pending")
    }

    @Test(arguments: [
        ("", "it is empty"), ("a: [", "yaml: "), ("just words", "this is no Pod"), ("[1, 2]", "this is no Pod"),
        ("apiVersion: v1\nkind: Service\nmetadata: {name: a}", "this is no Pod"),
        ("\(webManifest)---\n\(webManifest)", "it has 2 documents"),
        (webManifest.replacing("name: web\n", with: "name: ''\n"), "metadata.name"),
        (webManifest.replacing("name: web\n", with: "name: ../etc\n"), "metadata.name"),
        (webManifest.replacing("name: c\n", with: "name: ../../c\n"), "container \"../../c\""),
        (webManifest.replacing("- name: data\n", with: "- name: a/b\n"), "volume \"a/b\""),
        (webManifest.replacing("image: img", with: "image: ''"), "container c: an image is required"),
        (webManifest.replacing("containers:", with: "initContainers:"), "spec.containers"),
        (webManifest.replacing("image: img", with: "image: [1]"), "json: cannot unmarshal"),
        (webManifest.replacing("hostPath: {path: /srv}", with: "secret: {secretName: s}"), "volumes of kind secret"),
        (webManifest.replacing("hostPath: {path: /srv}", with: "configMap: {name: s}"), "volumes of kind configMap"),
        (
            webManifest.replacing(
                "hostPath: {path: /srv}", with: "projected: {sources: [{serviceAccountToken: {path: t}}]}"),
            "serviceAccountToken in projected volumes"
        ),
        (webManifest.replacing("image: img", with: "image: i\n    envFrom: [{secretRef: {name: s}}]"), "secrets"),
        (
            webManifest.replacing(
                "image: img",
                with: "image: i\n    env: [{name: A, valueFrom: {configMapKeyRef: {name: s, key: k}}}]"),
            "config maps"
        ),
        (webManifest.replacing("spec:\n", with: "spec:\n  serviceAccountName: a\n"), "service accounts"),
        (webManifest.replacing("spec:\n", with: "spec:\n  imagePullSecrets: [{name: a}]\n"), "secrets")
    ]) func `a manifest that gives no pod is refused with its reason`(_ text: String, _ reason: String) {
        do {
            let pod = try staticPod(text)
            Issue.record("accepted: \(pod)")
        } catch {
            #expect(error.description.contains(reason))
        }
    }

    @Test func `an answer may be one pod, several documents or a list`() throws {
        func names(_ text: String) throws -> [String] { try ManifestText.pods(Array(text.utf8)).map(\.name) }
        #expect(try names("") == [])
        #expect(try names(webManifest) == ["web"])
        #expect(try names("\(webManifest)---\n\(webManifest)") == ["web", "web"])
        let list = #"{"kind": "PodList", "apiVersion": "v1", "items": [{"metadata": {"name": "a"}}, {"kind": "Pod"}]}"#
        #expect(try ManifestText.pods(Array(list.utf8)).allSatisfy { $0.kind == "Pod" && $0.apiVersion == "v1" })
    }
}

/// Numbers that follow from a seed.
private struct Dice: RandomNumberGenerator {
    var state: UInt64
    mutating func next() -> UInt64 {
        state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return state ^ (state >> 33)
    }
}

struct HostileManifestTests {
    private static let awkward: [JSON] = [
        .null, -1, 0, .int(.max), .int(.min), .double(1e300), "", "..", "a/b", "99999999999999999999", "-1", true, [],
        [:],
        [nil], [[:]], .string(String(repeating: "x", count: 300)), ["a": ["b": [1]]], "0.0000001", "1Ei", "1e99"
    ]

    /// The tree with one value replaced, at any depth.
    private func changed(_ tree: JSON, _ dice: inout Dice) -> JSON {
        if Int.random(in: 0..<6, using: &dice) == 0 { return Self.awkward.randomElement(using: &dice) ?? .null }
        switch tree {
        case .array(var elements) where !elements.isEmpty:
            let index = Int.random(in: elements.indices, using: &dice)
            elements[index] = changed(elements[index], &dice)
            return .array(elements)
        case .object(let object) where !object.isEmpty:
            let member = object.members[Int.random(in: 0..<object.count, using: &dice)]
            var copy = tree
            copy[member.key] = changed(member.value, &dice)
            return copy
        default: return Self.awkward.randomElement(using: &dice) ?? .null
        }
    }

    private var rich: JSON {
        get throws {
            var pod = try YAML.parse(webManifest)
            pod["spec", "initContainers"] = [["name": "i", "image": "i", "restartPolicy": "Always"]]
            pod["spec", "securityContext"] = ["fsGroup": 5, "sysctls": [["name": "a", "value": "b"]]]
            pod["spec", "terminationGracePeriodSeconds"] = 5
            pod["spec", "activeDeadlineSeconds"] = 50
            pod["spec", "hostAliases"] = [["ip": "1.2.3.4", "hostnames": ["a"]]]
            pod["spec", "dnsConfig"] = ["nameservers": ["1.1.1.1"], "options": [["name": "a", "value": "1"]]]
            pod["spec", "tolerations"] = [["key": "a", "tolerationSeconds": 5]]
            return pod
        }
    }

    @Test(arguments: 1...6) func `a pod of a changed manifest is refused or can be run, whatever it says`(
        _ seed: UInt64
    ) throws {
        var dice = Dice(state: seed)
        var accepted = 0
        for _ in 0..<150 {
            var manifest = changed(try rich, &dice)
            if Bool.random(using: &dice) { manifest = changed(manifest, &dice) }
            let pod: JSON
            do {
                pod = try StaticPod.make(
                    manifest, from: .file, at: "/m/a", nodeName: "n", seenAt: 0, schema)
            } catch { continue }
            accepted += 1
            _ = SandboxSettings.sandbox(pod, attempt: 0, NodeSettings())
            var pods = NodePods(hostIPs: ["10.0.0.1"], room: NodeAdmissionInfo(), awaiting: [.file])
            pods.observe([:], epochs: [:], now: 0)
            pods.setStaticPods([pod], from: .file, now: 0)
            for second in 0..<3 { _ = pods.decide(now: .seconds(Int64(second))) }
            #expect(pods.uids == [pod.uid])
        }
        #expect(accepted > 0)
    }

    @Test(arguments: 1...4) func `changed bytes of a manifest end in a pod or a reason`(_ seed: UInt64) {
        var dice = Dice(state: seed)
        for _ in 0..<200 {
            var bytes = Array(webManifest.utf8)
            for _ in 0..<Int.random(in: 1...4, using: &dice) {
                let place = Int.random(in: bytes.indices, using: &dice)
                if Bool.random(using: &dice) {
                    bytes[place] = UInt8.random(in: 0...255, using: &dice)
                } else {
                    bytes.removeSubrange(place...)
                }
                if bytes.isEmpty { break }
            }
            do throws(ManifestError) {
                let pod = try StaticPod.make(
                    try ManifestText.pod(bytes), from: .file, at: "/m/a", nodeName: "n", seenAt: 0, schema)
                #expect(pod.uid.count == 32)
            } catch {
                #expect(!error.description.isEmpty)
            }
        }
    }
}

struct ManifestTrackerTests {
    private func look(_ shelf: inout ManifestTracker, _ files: [String: String]) -> ManifestTracker.Outcome {
        let found = files.sorted { $0.key < $1.key }.map { ManifestFile(name: $0.key, .bytes(Array($0.value.utf8))) }
        return shelf.applyScan(found) { file, bytes in
            Result { () throws(ManifestError) in try staticPod(String(decoding: bytes, as: UTF8.self), at: file) }
        }
    }

    @Test func `content counts once two looks have found it, and the pod of the earlier one runs until then`() throws {
        var shelf = ManifestTracker()
        #expect(look(&shelf, ["a": webManifest]).pods == nil)
        let first = try #require(look(&shelf, ["a": webManifest]).pods?.first)
        let half = String(webManifest.prefix(webManifest.count / 2))
        #expect(look(&shelf, ["a": half]).pods == [first])
        let newer = webManifest.replacing("image: img", with: "image: other")
        #expect(look(&shelf, ["a": newer]).pods == [first])
        let second = try #require(look(&shelf, ["a": newer]).pods?.first)
        #expect(second.uid != first.uid)
        // An editor replaces the file: it is missing for a moment.
        #expect(look(&shelf, [:]).pods == [second])
        #expect(look(&shelf, ["a": newer]).pods == [second])
        #expect(look(&shelf, [:]).pods == [second])
        #expect(look(&shelf, [:]).pods == [])
    }

    @Test func `one bad file harms no other and is named once`() {
        var shelf = ManifestTracker()
        let files = ["a": "a: [", "b": webManifest, "c": webManifest]
        #expect(look(&shelf, files).pods == nil)
        let outcome = look(&shelf, files)
        #expect(outcome.pods?.map(\.name) == ["web-n1"])
        #expect(outcome.problems.map(\.file) == ["a", "c"])
        #expect(outcome.problems.last?.problem == "b has a pod of the same name")
        #expect(look(&shelf, files).problems.isEmpty)
        #expect(look(&shelf, ["b": webManifest, "a": "words"]).problems.isEmpty)
        #expect(look(&shelf, ["b": webManifest, "a": "words"]).problems.map(\.file) == ["a"])
    }

    @Test func `an empty folder is an answer at the first look`() {
        var shelf = ManifestTracker()
        #expect(look(&shelf, [:]).pods == [])
    }
}

struct ManifestSourceTests {
    /// Runs a source until it has reported pods with these names.
    private func wait(
        for names: [String], _ reports: AsyncStream<[JSON]>, _ source: @escaping @Sendable () async -> Void,
        then: () throws -> Void = {}
    ) async throws {
        let running = Task { await source() }
        for await pods in reports where pods.map(\.name) == names { break }
        try then()
        running.cancel()
        await running.value
    }

    @Test(.timeLimit(.minutes(1)))
    func `the folder's manifests are found beside folders, pipes, hidden and huge files`() async throws {
        try await inScratch { root in
            try Files.write(webManifest, to: root + "/web.yaml")
            try Files.write(webManifest, to: root + "/.hidden.yaml")
            try Files.write([UInt8](repeating: 32, count: ManifestText.bytesMax + 1), to: root + "/huge.yaml")
            try Files.makeDirectory(root + "/folder")
            #expect(mkfifo(root + "/pipe", 0o600) == 0)
            #expect(symlink("/nowhere", root + "/dangling") == 0)
            let files = try ManifestFolder.scan(root)
            #expect(files.map(\.name) == ["dangling", "folder", "huge.yaml", "pipe", "web.yaml", ".hidden.yaml"])
            let (reports, tell) = AsyncStream.makeStream(of: [JSON].self)
            let folder = ManifestFolder(
                path: root, nodeName: "n1", every: .milliseconds(5), logger: Logger(label: "test")
            ) { tell.yield($0) }
            try await wait(for: ["web-n1"], reports, folder.run)
            let one = ManifestFolder(
                path: root + "/web.yaml", nodeName: "n2", every: .milliseconds(5), logger: Logger(label: "test")
            ) { tell.yield($0) }
            try await wait(for: ["web-n2"], reports, one.run)
            #expect(try ManifestFolder.scan(root + "/absent").isEmpty)
        }
    }

    @Test(.timeLimit(.minutes(1)))
    func `a URL's pods stay while its server fails, and one bad pod harms no other`() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let answer = Mutex<(status: Int, body: String)>((500, "x"))
        let asked = Mutex(0)
        let service = HTTPClosureService { _, response in
            asked.withLock { $0 += 1 }
            let (status, body) = answer.withLock { $0 }
            response.send(status: status, headers: [], body: ByteBuffer(string: body))
        }
        let server = HTTPServer(
            configuration: HTTPServerConfiguration(host: "127.0.0.1", port: 0), service: service, group: group,
            logger: logger)
        let port = try await server.start()
        let (reports, tell) = AsyncStream.makeStream(of: [JSON].self)
        let source = try ManifestURL(
            url: "http://127.0.0.1:\(port)/pods", nodeName: "n1", every: .milliseconds(5), group: group, logger: logger
        ) { tell.yield($0) }
        let running = Task { await source.run() }
        while asked.withLock({ $0 }) < 2 { await Task.yield() }
        answer.withLock { $0 = (200, "\(webManifest)---\nkind: Pod\n") }
        var iterator = reports.makeAsyncIterator()
        #expect(await iterator.next()?.map(\.name) == ["web-n1"])
        answer.withLock { $0 = (404, "") }
        let before = asked.withLock { $0 }
        while asked.withLock({ $0 }) < before + 3 { await Task.yield() }
        answer.withLock { $0 = (200, "") }
        #expect(await iterator.next() == [])
        running.cancel()
        await running.value
        await server.stop(grace: .seconds(1))
        try await group.shutdownGracefully()
    }
}
