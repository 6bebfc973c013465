// Definitions are stored compressed once every member can read that, and look the same to all clients.
import API
import Controllers
import KVCore
import KVReplica
import Objects
import TestSupport
import Testing

@Suite(.serialized) struct CompressedDefinitionTests {
    private static let key = StoreKey.object(.customResourceDefinitions, namespace: nil, name: "widgets.example.com")

    /// A definition of some 20 KB.
    private static func large() -> JSON {
        let text = "The length of this edge in millimetres, counted from the corner that the next edge shares. "
        let fields = (0..<100).map {
            JSONObject.Member(key: "f\($0)", value: ["type": "string", "description": .string(text)])
        }
        let spec: JSON = ["type": "object", "properties": .object(JSONObject(uniqueMembers: fields))]
        var made = CustomResourceTests.definition(["type": "object", "properties": ["spec": spec]])
        made["metadata", "labels"] = ["team": "a"]
        return made
    }

    @Test func `a compressed definition is read, selected, watched and changed as any other`() async throws {
        let server = try await TestServer(store: { $0.versionWanted = EntryFormat.compressedValues })
        let loops = server.startLoops()
        try await eventually("values may be compressed") { server.replica.view().allowsCompressedValues }
        // With a revision, it does not matter whether curl connects before or after the changes.
        let revision = server.replica.view().revision
        let watch = try server.watch(CustomResourceTests.definitions + "?watch=1&resourceVersion=\(revision)")
        try await CustomResourceTests.define(server, Self.large())
        let value = try #require(server.replica.view().get(Self.key)).value
        #expect(value[0] == 3 && value.count < 3000, "\(value.count) bytes")

        let path = CustomResourceTests.definitions + "/widgets.example.com"
        let fields = Self.large()["spec", "versions"]?[0]?["schema", "openAPIV3Schema"]
        func schema(_ tree: JSON?) -> JSON? { tree?["spec", "versions"]?[0]?["schema", "openAPIV3Schema"] }
        #expect(schema(try server.json("GET", path).body) == fields)
        let list = try server.json("GET", CustomResourceTests.definitions + "?labelSelector=team%3Da").body
        #expect(list["items"]?.elements.count == 1 && schema(list["items"]?[0]) == fields)
        #expect(try server.json("GET", CustomResourceTests.definitions + "?labelSelector=team%3Db").body["items"] == [])
        let events = try await watch.events { $0.contains { $0["type"] == "MODIFIED" } }
        #expect(events.filter { $0["type"] != "BOOKMARK" }.allSatisfy { schema($0["object"]) == fields })
        watch.end()

        let before = server.replica.view().get(Self.key)?.modRevision
        try CustomResourceTests.change(server, ["metadata": ["labels": ["team": "a"]]])
        #expect(server.replica.view().get(Self.key)?.modRevision == before, "an update without a change is not written")
        try CustomResourceTests.change(server, ["metadata": ["labels": ["team": "b"]]])
        #expect(try server.json("GET", path).body.labels == ["team": "b"])
        let made = try server.json(
            "POST", CustomResourceTests.objects, body: CustomResourceTests.widget("a", ["f1": "x", "no": 1]))
        #expect(made.status == 201 && made.body["spec"] == ["f1": "x"], "\(made.body)")
        loops.stop()
        await server.stop()
    }

    @Test func `no definition is compressed while a member may not read it`() async throws {
        let server = try await TestServer()
        #expect(try server.json("POST", CustomResourceTests.definitions, body: Self.large()).status == 201)
        #expect(server.replica.view().get(Self.key)?.value[0] == 1)
        await server.stop()
    }

    @Test func `a damaged compressed value gives no object, and no crash`() throws {
        let kind = GroupVersionKind("apiextensions.k8s.io", "v1", "CustomResourceDefinition")
        let plain = StoredObject.encode(Self.large()), whole = StoredObject.compressed(plain)
        #expect(whole.count < plain.count / 4 && StoredObject.compressed(whole) == whole)
        let tree = StoredObject(whole, revision: Revision(7))?.tree(kind)
        #expect(tree != nil && tree == StoredObject(plain, revision: Revision(7))?.tree(kind))
        for place in whole.indices {
            var damaged = whole
            damaged[place] ^= 0x41
            let stored = StoredObject(damaged, revision: Revision(7))
            if place > 14 { #expect(stored?.tree(kind) == nil, "byte \(place)") }
            _ = stored?.labels
            _ = stored?.member("spec")
        }
        for count in 0..<whole.count {
            #expect(StoredObject(Array(whole.prefix(count)), revision: Revision(7))?.tree(kind) == nil)
        }
        let small: JSON = ["kind": "CustomResourceDefinition", "metadata": ["name": "a"]]
        #expect(StoredObject.compressed(StoredObject.encode(small)) == StoredObject.encode(small))
    }
}
