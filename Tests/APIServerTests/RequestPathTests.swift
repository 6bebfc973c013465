// Paths to verbs and resources, media types to representations, tokens and stored bytes: the pure parts of the
// API server.
import API
import APIServer
import KVCore
import NIOCore
import Objects
import Testing

private func parsed(_ method: String, _ target: String, watch: Bool = false) throws -> RequestPath {
    try #require(RequestPath.parse(method: method, target: target, isWatch: watch, fieldName: nil))
}

@Test func `a path of a namespaced object names all its parts`() throws {
    let path = try parsed("PATCH", "/apis/apps/v1/namespaces/shop/deployments/web/scale?dryRun=All")
    #expect(path.verb == "patch")
    #expect(
        [path.group, path.version, path.namespace, path.resource, path.name, path.subresource] == [
            "apps", "v1", "shop", "deployments", "web", "scale"
        ])
    #expect(path.scope == "shop")
}

@Test func `a Namespace object lies at cluster scope and authorizes in itself`() throws {
    let path = try parsed("GET", "/api/v1/namespaces/shop")
    #expect(path.resource == "namespaces" && path.name == "shop" && path.namespace == "shop" && path.scope == nil)
    let status = try parsed("PUT", "/api/v1/namespaces/shop/status")
    #expect(status.resource == "namespaces" && status.subresource == "status" && status.verb == "update")
}

@Test(arguments: [
    ("GET", false, "list"), ("GET", true, "watch"), ("DELETE", false, "deletecollection"), ("POST", false, "create")
])
func `a collection's verb follows the method`(_ method: String, _ watch: Bool, _ verb: String) throws {
    #expect(try parsed(method, "/api/v1/namespaces/shop/pods", watch: watch).verb == verb)
}

@Test func `the old watch paths are watches`() throws {
    #expect(try parsed("GET", "/api/v1/watch/pods").verb == "watch")
    let one = try parsed("GET", "/api/v1/watch/namespaces/shop/pods/p1")
    #expect(one.verb == "watch" && one.name == "p1" && one.namespace == "shop")
}

@Test func `roots and versions are no resources`() throws {
    for target in ["/", "/api", "/api/v1", "/api/v1/", "/apis/apps/v1", "/healthz/etcd", "/api//v1/pods"] {
        #expect(try !parsed("GET", target).isResource, "\(target)")
    }
}

@Test func `an encoded slash divides a path and never becomes part of a key`() throws {
    let path = try parsed("GET", "/api/v1/namespaces/a%2Fb/pods")
    #expect([path.namespace, path.resource, path.name] == ["a", "b", "pods"])
    for target in ["/api/v1/namespaces/../secrets", "/api/v1/namespaces/%zz", "/api/v1/namespaces/%ff"] {
        #expect(RequestPath.parse(method: "GET", target: target, isWatch: false, fieldName: nil) == nil, "\(target)")
    }
}

@Test func `JSON is taken where protobuf and JSON are offered, but not for lists`() throws {
    let both = try Representation.negotiate(accept: "application/vnd.kubernetes.protobuf,application/json")
    #expect(both.encoding == .json && both.form == .object)
    #expect(try Representation.negotiate(accept: "application/vnd.kubernetes.protobuf").encoding == .protobuf)
    #expect(try Representation.negotiate(accept: nil).encoding == .json)
    for rest in [",application/json", ", */*", ", application/json;q=0.9"] {
        let accept = Encoding.protobuf.contentType + rest
        #expect(try Representation.negotiate(accept: accept, followsOrder: true).encoding == .protobuf)
        #expect(try Representation.negotiate(accept: "application/json," + accept, followsOrder: true) == .json)
    }
    let form = "as=PartialObjectMetadata;g=meta.k8s.io;v=v1"
    let metadata = "application/vnd.kubernetes.protobuf;\(form),application/json;\(form)"
    #expect(try Representation.negotiate(accept: metadata).encoding == .protobuf)
    #expect(try Representation.negotiate(accept: "application/yaml;q=0.5, application/json;q=0.4").encoding == .yaml)
}

@Test(arguments: ["inf", "nan", "1e300", "7"]) func `a quality beyond its range counts as 1`(_ text: String) throws {
    let accept = "application/json;q=0.9, application/yaml;q=\(text), application/json;q=-inf"
    #expect(try Representation.negotiate(accept: accept).encoding == .yaml)
}

@Test func `a slash divides the path also before a combining mark`() throws {
    #expect(try parsed("GET", "/api/v1/namespaces/shop/pods/%CC%81a").resource == "pods")
}

@Test func `kubectl's Table clause wins over plain JSON`() throws {
    let accept =
        "application/json;as=Table;v=v1;g=meta.k8s.io,application/json;as=Table;v=v1beta1;g=meta.k8s.io,application/json"
    #expect(try Representation.negotiate(accept: accept).form == .table(version: "v1"))
    #expect(throws: Representation.Refusal.noForm) {
        try Representation.negotiate(accept: "application/json;as=Table;v=v9;g=meta.k8s.io")
    }
    #expect(throws: Representation.Refusal.noMediaType) { try Representation.negotiate(accept: "application/xml") }
}

@Test func `a stored object gives back its tree with the revision spliced in`() throws {
    let object: JSON = [
        "kind": "ConfigMap", "apiVersion": "v1",
        "metadata": [
            "labels": ["a": "b"], "name": "cm", "namespace": "ns", "uid": "u-1", "managedFields": [],
            "resourceVersion": "3"
        ],
        "data": ["k": "v \"quoted\""]
    ]
    let bytes = StoredObject.encode(object)
    let stored = try #require(StoredObject(bytes, revision: Revision(42)))
    let tree = try #require(stored.tree(GroupVersionKind("", "v1", "ConfigMap")))
    #expect(tree.resourceVersion == "42")
    #expect(tree["metadata", "managedFields"] == nil)
    #expect(tree.kind == "ConfigMap" && tree.labels == ["a": "b"] && tree["data", "k"]?.string == "v \"quoted\"")
    #expect(stored.labels == ["a": "b"])
    for cut in 0..<9 { #expect(StoredObject(Array(bytes.prefix(cut)), revision: Revision(1)) == nil) }
}

@Test func `a watch event in protobuf holds its length and the whole object`() throws {
    let schema = SchemaTable()
    let object: JSON = ["kind": "ConfigMap", "apiVersion": "v1", "metadata": ["name": "a"], "data": ["k": "v"]]
    var frame = WatchFrame.bytes("ADDED", object, schema)
    let first = frame.readInteger(as: UInt32.self)
    let length = try #require(first)
    #expect(Int(length) == frame.readableBytes)
    let bytes = Array(frame.readableBytesView)
    #expect(bytes.starts(with: [0x0A, 5] + Array("ADDED".utf8)))
    let start = try #require(bytes.indices.first { bytes[$0...].starts(with: SchemaTable.protobufMagic) })
    #expect(try schema.decodeProtobuf(Array(bytes[start...])) == object)
}

@Test func `a custom resource is stored with its version`() throws {
    let object: JSON = ["kind": "Widget", "apiVersion": "example.com/v2", "metadata": ["name": "a"], "spec": ["a": 1]]
    let bytes = StoredObject.encode(object, version: "v2")
    let stored = try #require(StoredObject(bytes, revision: Revision(7)))
    #expect(stored.version == "v2")
    let tree = try #require(stored.tree(GroupVersionKind("example.com", "v2", "Widget")))
    #expect(tree["spec"] == ["a": 1] && tree.name == "a" && tree.resourceVersion == "7")
    #expect(stored.member("spec").map { String(decoding: $0, as: UTF8.self) } == "{\"a\":1}")
    for cut in 0..<14 { #expect(StoredObject(Array(bytes.prefix(cut)), revision: Revision(1)) == nil) }
}

@Test func `a deletion with finalizers marks, without removes, and a second never lengthens the grace`() {
    let object: JSON = ["kind": "Pod", "metadata": ["name": "p", "generation": 1]]
    guard case .remove = Removal().decide(object, grace: 0, defaultPropagation: "Background", now: 0) else {
        Issue.record("a free object without grace stays")
        return
    }
    guard case .keep(let marked) = Removal().decide(object, grace: 30, defaultPropagation: "Background", now: 0) else {
        Issue.record("grace does not keep the object")
        return
    }
    #expect(
        marked["metadata", "deletionGracePeriodSeconds"] == 30
            && marked["metadata", "deletionTimestamp"] == "1970-01-01T00:00:30Z" && marked.generation == 2)
    guard case .unchanged = Removal().decide(marked, grace: 60, defaultPropagation: "Background", now: 1) else {
        Issue.record("a longer grace changed the object")
        return
    }
    guard case .keep(let shorter) = Removal().decide(marked, grace: 5, defaultPropagation: "Background", now: 1) else {
        Issue.record("a shorter grace was ignored")
        return
    }
    #expect(shorter["metadata", "deletionGracePeriodSeconds"] == 5)
    #expect(shorter["metadata", "deletionTimestamp"] == "1970-01-01T00:00:05Z")
    guard case .keep(let late) = Removal().decide(marked, grace: 20, defaultPropagation: "Background", now: 25) else {
        Issue.record("a shorter grace that is over was ignored")
        return
    }
    #expect(late["metadata", "deletionTimestamp"] == "1970-01-01T00:00:25Z")
    #expect(late["metadata", "deletionGracePeriodSeconds"] == 1)
    let foreground = Removal(DeleteOptions(propagationPolicy: "Foreground"))
    guard case .keep(let held) = foreground.decide(object, grace: 0, defaultPropagation: "Background", now: 0) else {
        Issue.record("foreground deletion removed at once")
        return
    }
    #expect(held.finalizers == ["foregroundDeletion"])
}
