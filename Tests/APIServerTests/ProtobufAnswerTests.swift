// Answers in protobuf from a running server: each has the bytes that the tree encoder makes of the answer in JSON.
import API
import APIServer
import Foundation
import NIOCore
import Testing

@Suite(.serialized) struct ProtobufAnswerTests {
    private static let path = "/api/v1/namespaces/default/configmaps"
    private let table = SchemaTable()

    private func server() async throws -> TestServer {
        let server = try await TestServer()
        for name in ["a", "b"] {
            let object: JSON = [
                "apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": .string(name), "labels": ["k": "v"]],
                "binaryData": ["b": "AAE="], "data": ["text": "<gr\u{FC}n>\n"]
            ]
            try #require(try server.json("POST", Self.path, body: object).status == 201)
        }
        return server
    }

    private func protobuf(_ server: TestServer, _ path: String, form: String = "") throws -> [UInt8] {
        let file = server.directory + "/answer"
        let accept = "accept: application/vnd.kubernetes.protobuf" + form
        try #require(try server.curl("GET", path, headers: [accept], more: ["-o", file]).status == 200)
        return Array(try Data(contentsOf: URL(fileURLWithPath: file)))
    }

    @Test func `objects, lists and their metadata in protobuf equal those in JSON`() async throws {
        let server = try await server()
        let forms = [
            ("/a", ""), ("?labelSelector=k", ""), ("?labelSelector=none", ""),
            ("/a", ";as=PartialObjectMetadata;g=meta.k8s.io;v=v1"),
            ("?labelSelector=k", ";as=PartialObjectMetadataList;g=meta.k8s.io;v=v1")
        ]
        // Lists carry the revision of the store, so both requests name the same one.
        let revision = try server.json("GET", Self.path).body.resourceVersion
        for (suffix, form) in forms {
            let exact = suffix.hasPrefix("?") ? "&resourceVersion=\(revision)&resourceVersionMatch=Exact" : ""
            let path = Self.path + suffix + exact
            let tree = try JSON.parse(try server.curl("GET", path, headers: ["accept: application/json" + form]).body)
            #expect(try protobuf(server, path, form: form) == table.encodeProtobuf(tree), "\(suffix) \(form)")
        }
        await server.stop()
    }

    @Test func `a watch in protobuf sends the objects of a GET, a deleted one with a later revision`() async throws {
        let server = try await server()
        var object = try server.json("GET", Self.path + "/b").body
        let before = try #require(Int(object.resourceVersion)) - 1
        var wanted = Array(WatchFrame.bytes("ADDED", object, table).readableBytesView)
        try #require(try server.json("DELETE", Self.path + "/b").status == 200)
        let path = Self.path + "?watch=1&timeoutSeconds=1&fieldSelector=metadata.name%3Db&resourceVersion=\(before)"
        let last = try #require(try server.curl("GET", path).body.split(separator: "\n").last)
        object["metadata", "resourceVersion"] = try JSON.parse(String(last))["object", "metadata", "resourceVersion"]
        wanted += WatchFrame.bytes("DELETED", object, table).readableBytesView
        #expect(try protobuf(server, path) == wanted)
        await server.stop()
    }
}
