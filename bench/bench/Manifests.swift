// The objects of the API loads, as JSON, and a node's lease, which kubelets write in protobuf. Each ConfigMap and pod
// carries the mark of `MarkCounter` exactly once.
import Glibc
import NIOCore
import Protobuf
import System

enum Manifests {
    private static let filler = String(decoding: Requests.value(1024), as: UTF8.self)
    private static let smallFiller = String(filler.prefix(109))

    private static let ingressRules: String = """
        [{"apiGroups":["networking.k8s.io"],"apiVersions":["v1"],"resources":["ingresses"],"operations":["*"]}]
        """

    /// A webhook and a policy as most clusters have them, by their resources. No request of a load matches them.
    static let admission: KeyValuePairs<String, String> = [
        "mutatingwebhookconfigurations": """
        {"metadata":{"name":"bench"},"webhooks":[{"name":"bench.example.com","rules":\(ingressRules),\
        "sideEffects":"None","admissionReviewVersions":["v1"],\
        "clientConfig":{"service":{"namespace":"default","name":"absent"}}}]}
        """,
        "validatingadmissionpolicies": """
        {"metadata":{"name":"bench"},"spec":{"matchConstraints":{"resourceRules":\(ingressRules)},\
        "validations":[{"expression":"has(object.spec.tls)"}]}}
        """,
        "validatingadmissionpolicybindings": """
        {"metadata":{"name":"bench"},"spec":{"policyName":"bench","validationActions":["Deny"]}}
        """
    ]

    /// 1 KiB of data.
    static func configMap(_ name: String, count: Int = 0) -> String {
        """
        {"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"\(name)"},\
        "data":{"count":"\(count)","mark":"\(MarkCounter.mark)","text":"\(filler)"}}
        """
    }

    /// About 430 bytes in the store.
    static func smallConfigMap(_ name: String) -> String {
        """
        {"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"\(name)"},\
        "data":{"text":"\(MarkCounter.mark)\(smallFiller)"}}
        """
    }

    /// About 1.5 KB as a server returns it without `managedFields`. It tolerates every taint if it names a node, so
    /// that it stays on a node without a kubelet.
    static func pod(_ name: String, group: Int, node: String?, isEvictable: Bool = false) -> String {
        let tolerations: String = isEvictable ? "" : #""tolerations":[{"operator":"Exists"}],"#
        let place = node.map { #""nodeName":"\#($0)",\#(tolerations)"# } ?? ""
        return """
            {"apiVersion":"v1","kind":"Pod","metadata":{"name":"\(name)","labels":{"app.kubernetes.io/name":"shop",\
            "app.kubernetes.io/component":"web","group":"g\(group)","pod-template-hash":"7c9d8f6b54"},\
            "annotations":{"example.com/mark":"\(MarkCounter.mark)","prometheus.io/port":"9090"}},\
            "spec":{\(place)"serviceAccountName":"bench","automountServiceAccountToken":false,\
            "terminationGracePeriodSeconds":0,\
            "containers":[{"name":"web","image":"registry.example.com/shop/web:1.4.2",\
            "args":["--listen=:8080"],"ports":[{"name":"http","containerPort":8080}],\
            "env":[{"name":"LOG_LEVEL","value":"info"},\
            {"name":"POD_NAME","valueFrom":{"fieldRef":{"fieldPath":"metadata.name"}}}],\
            "resources":{"requests":{"cpu":"100m","memory":"128Mi"},"limits":{"memory":"256Mi"}},\
            "readinessProbe":{"httpGet":{"path":"/healthz","port":"http"}}}]}}
            """
    }

    /// `run` is the value of a label by which all nodes of a run are removed. A closed node takes no other pods.
    static func node(_ name: String, run: String, isClosed: Bool, kubeletVersion: String = "") -> String {
        let room = #"{"cpu":"32","memory":"128Gi","pods":"110","ephemeral-storage":"100Gi"}"#
        return """
            {"apiVersion":"v1","kind":"Node","metadata":{"name":"\(name)","labels":{"tern-bench":"\(run)",\
            "kubernetes.io/hostname":"\(name)"}},"spec":{"unschedulable":\(isClosed)},\
            "status":{"capacity":\(room),"allocatable":\(room),"nodeInfo":{"kubeletVersion":"\(kubeletVersion)"},\
            "conditions":[{"type":"Ready","status":"True","reason":"KubeletReady","message":"ready"}]}}
            """
    }

    /// The status that a kubelet reports when the container of `pod` runs.
    static var runningStatus: String {
        let now = now
        let conditions = ["PodReadyToStartContainers", "Initialized", "ContainersReady", "Ready"].map {
            #"{"type":"\#($0)","status":"True","lastTransitionTime":"\#(now)"}"#
        }
        return """
            {"status":{"phase":"Running","startTime":"\(now)","conditions":[\(conditions.joined(separator: ","))],\
            "hostIP":"192.0.2.1","hostIPs":[{"ip":"192.0.2.1"}],"podIP":"10.128.0.2","podIPs":[{"ip":"10.128.0.2"}],\
            "containerStatuses":[{"name":"web","ready":true,"started":true,"restartCount":0,\
            "image":"registry.example.com/shop/web:1.4.2","imageID":"sha256:\(filler.prefix(64))",\
            "containerID":"containerd://\(filler.prefix(64))","state":{"running":{"startedAt":"\(now)"}}}]}}
            """
    }

    /// RFC 3339.
    static var now: String {
        var (seconds, parts) = (time(nil), tm())
        gmtime_r(&seconds, &parts)
        var text = [UInt8](repeating: 0, count: 32)
        let count = strftime(&text, text.count, "%Y-%m-%dT%H:%M:%SZ", &parts)
        return String(decoding: text[..<count], as: UTF8.self)
    }

    /// The rights of the load: those of the resources that it and `GoClient` use, and the heartbeat.
    static let role = """
        {"metadata":{"name":"bench"},"rules":[{"apiGroups":["","coordination.k8s.io"],"resources":["namespaces",\
        "serviceaccounts","configmaps","pods","pods/status","nodes","nodes/status","leases"],\
        "verbs":["get","list","watch","create","update","patch","delete"]},\
        {"apiGroups":[""],"resources":["persistentvolumeclaims"],"verbs":["list","watch"]},\
        {"nonResourceURLs":["/tern/heartbeat"],"verbs":["post"]}]}
        """

    static let binding = """
        {"metadata":{"name":"bench"},"roleRef":{"apiGroup":"rbac.authorization.k8s.io","kind":"ClusterRole",\
        "name":"bench"},"subjects":[{"kind":"ServiceAccount","name":"bench","namespace":"default"}]}
        """

    static func named(_ name: String) -> String { #"{"metadata":{"name":"\#(name)"}}"# }
}

/// The envelope of objects in protobuf: four bytes, then `runtime.Unknown`.
enum Envelope {
    private static let magic = Array("k8s\0".utf8)

    static func wrap(_ apiVersion: String, _ kind: String, _ build: (inout ProtobufWriter) -> Void) -> ByteBuffer {
        var writer = ProtobufWriter(capacity: 512)
        writer.message(1) {
            $0.string(1, apiVersion)
            $0.string(2, kind)
        }
        writer.message(2, build)
        return ByteBuffer(bytes: magic + writer.bytes)
    }

    static func object(in bytes: ArraySlice<UInt8>) throws -> ArraySlice<UInt8> {
        guard bytes.starts(with: magic) else { throw BenchError.failed("an answer is not in protobuf") }
        return try field(2, of: bytes.dropFirst(magic.count))
    }

    static func object(inEvent event: ArraySlice<UInt8>) throws -> ArraySlice<UInt8> {
        try object(in: try field(1, of: try field(2, of: event)))
    }

    static func text(_ number: UInt32, of message: ArraySlice<UInt8>) throws -> String {
        String(decoding: try field(number, of: message), as: UTF8.self)
    }

    /// The elements of a repeated field.
    static func fields(_ number: UInt32, of message: ArraySlice<UInt8>) throws -> [ArraySlice<UInt8>] {
        var reader: ProtobufReader = ProtobufReader(message)
        var found: [ArraySlice<UInt8>] = []
        while try reader.next() {
            if reader.field == number { found.append(try reader.slice()) }
        }
        return found
    }

    /// A string or message; empty if it is absent.
    static func field(_ number: UInt32, of message: ArraySlice<UInt8>) throws -> ArraySlice<UInt8> {
        var reader = ProtobufReader(message)
        while try reader.next() {
            if reader.field == number { return try reader.slice() }
        }
        return []
    }
}

/// A lease as a kubelet keeps it: it sends the metadata of the last answer with a new time. Confined to the event loop.
final class NodeLease: @unchecked Sendable {
    private let name: String
    private let collection: String
    private let seconds: Int
    private var metadata: [UInt8]

    /// `nodeUID`: the owner, if the node exists.
    init(_ name: String, namespace: String, nodeUID: String? = nil, seconds: Int = 40) {
        self.seconds = seconds
        self.name = name
        collection = "/apis/coordination.k8s.io/v1/namespaces/\(namespace)/leases"
        var writer = ProtobufWriter()
        writer.string(1, name)
        if let nodeUID {
            writer.message(13) {
                $0.string(1, "Node")
                $0.string(3, name)
                $0.string(4, nodeUID)
                $0.string(5, "v1")
            }
        }
        metadata = writer.bytes
    }

    var creation: APIRequest { write("POST", collection, status: 201) }
    var reading: APIRequest { APIRequest(path: "\(collection)/\(name)", accept: .protobuf, keepsBody: true) }
    var renewal: APIRequest { write("PUT", "\(collection)/\(name)?timeout=10s", status: 200) }

    func take(_ answer: Exchange) throws {
        let lease = try Envelope.object(in: Array(answer.body.readableBytesView)[...])
        metadata = Array(try Envelope.field(1, of: lease))
    }

    private func write(_ method: String, _ path: String, status: Int) -> APIRequest {
        let now = Clock.now()
        let body = Envelope.wrap("coordination.k8s.io/v1", "Lease") { lease in
            lease.byteArray(1, metadata)
            lease.message(2) { spec in
                spec.string(1, name)
                spec.int(2, seconds)
                spec.message(4) {
                    $0.int64(1, now / 1_000_000_000)
                    $0.int64(2, now % 1_000_000_000 / 1000 * 1000)
                }
            }
        }
        return APIRequest(
            method: method, path: path, body: body, contentType: .protobuf, accept: .protobuf, keepsBody: true,
            status: status)
    }
}
