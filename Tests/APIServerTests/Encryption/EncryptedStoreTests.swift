// An API server whose store has encrypted values: nothing changes for clients, and the disk never has a plain value.
import API
import APIServer
import Foundation
import KVCore
import KVReplica
import Objects
import TestSupport
import Testing

/// Keys for tests: `key1` and so on, each with a secret of its own.
private func ring(
    _ resources: String, _ keys: [String], provider: String = "secretbox", encrypts: Bool = true,
    missing: Set<String> = []
) throws -> KeyRing {
    let list = keys.map { name in
        let secret = Base64.encode(Array((name + String(repeating: "-", count: 32)).utf8.prefix(32)))
        return "{\(provider): {keys: [{name: \(name), secret: '\(secret)'}]}}"
    }
    let providers = encrypts ? list + ["{identity: {}}"] : ["{identity: {}}"] + list
    let text = """
        apiVersion: apiserver.config.k8s.io/v1
        kind: EncryptionConfiguration
        resources: [{resources: \(resources), providers: [\(providers.joined(separator: ", "))]}]
        """
    return KeyRing(
        try EncryptionConfiguration(text: Array(text.utf8), file: "test"), missingKeys: missing,
        hasEncryptedValues: { _ in false })
}

@Suite(.serialized) struct EncryptedStoreTests {
    private static let secrets = "/api/v1/namespaces/default/secrets"
    private static func key(_ name: String) -> Key { StoreKey.object(.secrets, namespace: "default", name: name) }

    private static func secret(_ name: String, _ value: String) -> JSON {
        [
            "kind": "Secret", "apiVersion": "v1", "metadata": ["name": .string(name)],
            "data": ["password": .string(Base64.encode(Array(value.utf8)))]
        ]
    }

    /// A character for each byte: encrypted bytes must not join with the text before them.
    private static func stored(_ server: TestServer, _ name: String) -> String {
        let bytes = server.replica.view().get(key(name))?.value ?? []
        return String(String.UnicodeScalarView(bytes.map { Unicode.Scalar($0) }))
    }

    @Test func `lists by label find encrypted objects after each change, and skip the others unread`() async throws {
        let server = try await TestServer(keys: try ring("[secrets]", ["key1"]))
        func names(_ release: Int) async throws -> [String] {
            let options = ListOptions(labelSelector: "release=r\(release)")
            return try await server.client.list(.secrets, namespace: "default", options).items.map(\.name)
        }
        var releases: [String: Int] = [:]
        for step in 0..<60 {
            let (name, release) = ("s\(step * 7 % 40)", step % 3)
            if releases.updateValue(release, forKey: name) != nil {
                try await server.client.delete(.secrets, namespace: "default", name: name, DeleteOptions())
            }
            var secret = Self.secret(name, "x")
            secret["metadata", "labels"] = ["release": .string("r\(release)")]
            _ = try await server.client.create(.secrets, namespace: "default", secret)
            #expect(try await names(step % 2) == releases.filter { $0.value == step % 2 }.keys.sorted())
        }
        // Without the key, only a list that decrypts nothing can succeed.
        server.encrypted?.use(try ring("[secrets]", ["key2"]))
        #expect(try await names(9) == [])
        await #expect(throws: StatusError.self) { try await names(1) }
        await server.stop()
    }

    /// The files of the store that contain a text.
    private static func files(_ server: TestServer, with text: String) throws -> [String] {
        let folder = server.directory + "/data"
        let names = try FileManager.default.subpathsOfDirectory(atPath: folder)
        return try names.filter { name in
            var isFolder: ObjCBool = false
            let path = "\(folder)/\(name)"
            guard FileManager.default.fileExists(atPath: path, isDirectory: &isFolder), !isFolder.boolValue else {
                return false
            }
            return try Data(contentsOf: URL(fileURLWithPath: path)).range(of: Data(text.utf8)) != nil
        }
    }

    @Test(arguments: ["secretbox", "aesgcm", "aescbc"])
    func `the store's files never have the value of a Secret`(_ provider: String) async throws {
        let server = try await TestServer(keys: try ring("[secrets]", ["key1"], provider: provider))
        let values = ["first-value-of-all", "second-value-of-all"]
        #expect(try server.json("POST", Self.secrets, body: Self.secret("needle", values[0])).status == 201)
        #expect(Self.stored(server, "needle").hasPrefix("k8s:enc:\(provider):v1:key1:"))
        #expect(try server.json("PUT", "\(Self.secrets)/needle", body: Self.secret("needle", values[1])).status == 200)
        #expect(try server.json("DELETE", "\(Self.secrets)/needle").status == 200)
        let map: JSON = ["metadata": ["name": "open"], "data": ["a": "not-encrypted-at-all"]]
        let maps = "/api/v1/namespaces/default/configmaps"
        #expect(try server.json("POST", maps, body: map).status == 201)
        // Log and state both have the last write once the state's database has it.
        try await eventually("the state is on disk") {
            try Self.files(server, with: "not-encrypted-at-all").contains { $0.contains("state") }
        }
        #expect(try !Self.files(server, with: "secrets/default/needle").isEmpty)
        for value in values + values.map({ Base64.encode(Array($0.utf8)) }) {
            #expect(try Self.files(server, with: value) == [])
        }
        await server.stop()
    }

    @Test func `an encrypted Secret is read, selected, watched, patched and applied as any other`() async throws {
        let server = try await TestServer(keys: try ring("[secrets]", ["key1"]))
        let watch = try server.watch(Self.secrets + "?watch=1")
        var labelled = Self.secret("db", "hunter2")
        labelled["metadata", "labels"] = ["team": "a"]
        #expect(try server.json("POST", Self.secrets, body: labelled).status == 201)
        let path = "\(Self.secrets)/db", data = labelled["data"]
        #expect(try server.json("GET", path).body["data"] == data)
        #expect(try server.json("GET", Self.secrets + "?labelSelector=team%3Da").body["items"]?[0]?["data"] == data)
        #expect(try server.json("GET", Self.secrets + "?labelSelector=team%3Db").body["items"] == [])

        let before = server.replica.view().get(Self.key("db"))?.modRevision
        #expect(try server.json("PUT", path, body: labelled).status == 200)
        #expect(
            server.replica.view().get(Self.key("db"))?.modRevision == before,
            "an update without a change is not written")

        let patch: JSON = ["data": ["more": "bW9yZQ=="]]
        let patched = try server.json("PATCH", path, body: patch, contentType: "application/merge-patch+json")
        #expect(patched.body["data", "more"] == "bW9yZQ==" && patched.body["data", "password"] == data?["password"])
        let apply: JSON = [
            "apiVersion": "v1", "kind": "Secret", "metadata": ["name": "db"], "data": ["own": "b3du"]
        ]
        let applied = try server.json(
            "PATCH", path + "?fieldManager=test", body: apply, contentType: "application/apply-patch+yaml")
        #expect(applied.status == 200 && applied.body["data"]?.object?.count == 3, "\(applied.body)")
        #expect(try server.json("DELETE", path).status == 200)
        let events = try await watch.events { $0.contains { $0["type"] == "DELETED" } }
        #expect(
            events.filter { $0["type"] != "BOOKMARK" }.allSatisfy {
                $0["object", "data", "password"] == data?["password"]
            })
        watch.end()
        await server.stop()
    }

    @Test func `values get the new key, and the old one is not needed any more`() async throws {
        let server = try await TestServer(keys: try ring("[secrets]", ["old"]))
        let store = try #require(server.encrypted)
        for name in ["a", "b"] {
            #expect(try server.json("POST", Self.secrets, body: Self.secret(name, name)).status == 201)
        }
        store.use(try ring("[secrets]", ["new", "old"]))
        // As `kubectl get secrets -o json | kubectl replace -f -` does.
        let same = try server.json("GET", "\(Self.secrets)/a").body
        #expect(try server.json("PUT", "\(Self.secrets)/a", body: same).status == 200)
        #expect(Self.stored(server, "a").hasPrefix("k8s:enc:secretbox:v1:new:"))
        #expect(Self.stored(server, "b").hasPrefix("k8s:enc:secretbox:v1:old:"))
        // As the leading master does.
        #expect(StoredKeys.stale(store.view(), limit: 10) == [Self.key("b")])
        let written = try #require(store.view().get(Self.key("b"))).modRevision
        #expect(StoredKeys.stale(store.view(), modifiedAfter: Revision(written.rawValue - 1), limit: 10).count == 1)
        #expect(StoredKeys.stale(store.view(), modifiedAfter: written, limit: 10) == [])
        #expect(try await StoredKeys.reencrypt(Self.key("b"), in: store, fence: nil))
        #expect(StoredKeys.stale(store.view(), limit: 10) == [])
        store.use(try ring("[secrets]", ["new"]))
        #expect(try server.json("GET", "\(Self.secrets)/b").body["data"] == Self.secret("b", "b")["data"])
        // Encryption is turned off: the values are stored as they are.
        store.use(try ring("[secrets]", ["new"], encrypts: false))
        for key in StoredKeys.stale(store.view(), limit: 10) {
            #expect(try await StoredKeys.reencrypt(key, in: store, fence: nil))
        }
        #expect(!Self.stored(server, "a").hasPrefix("k8s") && !Self.stored(server, "b").hasPrefix("k8s"))
        await server.stop()
    }

    @Test func `a value without its key fails reads of it and of lists with it, and can be deleted by who may`()
        async throws
    {
        let server = try await TestServer(keys: try ring("[secrets]", ["lost"]))
        let store = try #require(server.encrypted)
        #expect(try server.json("POST", Self.secrets, body: Self.secret("a", "a")).status == 201)
        store.use(try ring("[secrets]", ["key1"]))
        #expect(
            StoredKeys.missing(server.replica.view()) { !store.keys.opened($0).isEncrypted } == [
                "\"secretbox:v1:lost\""
            ])
        #expect(
            try server.json("POST", "/api/v1/namespaces/kube-system/secrets", body: Self.secret("b", "b")).status == 201
        )
        for path in ["\(Self.secrets)/a", Self.secrets, "/api/v1/secrets"] {
            let answer = try server.json("GET", path)
            #expect(answer.status == 500)
            #expect(
                answer.body["message"]?.string?.hasPrefix(
                    "Internal error occurred: unable to transform key \"/registry/core/secrets/default/a\": no matching "
                        + "prefix found") == true, "\(answer.body)")
        }
        #expect(try server.json("GET", "/api/v1/namespaces/kube-system/secrets").body["items"]?.elements.count == 1)
        #expect(try server.json("POST", Self.secrets, body: Self.secret("c", "c")).status == 201)
        let other = try server.json("GET", Self.secrets + "?fieldSelector=metadata.name%3Dc")
        #expect(other.body["items"]?.elements.count == 1, "\(other.body)")
        #expect(try server.json("DELETE", "\(Self.secrets)/c").status == 200)
        #expect(try server.json("PUT", "\(Self.secrets)/a", body: Self.secret("a", "c")).status == 500)
        #expect(try server.json("POST", Self.secrets, body: Self.secret("a", "c")).status == 409)
        #expect(try server.json("DELETE", "\(Self.secrets)/a").status == 500)
        let options: JSON = [
            "kind": "DeleteOptions", "apiVersion": "v1", "ignoreStoreReadErrorWithClusterBreakingPotential": true
        ]
        #expect(try server.json("DELETE", "/api/v1/namespaces/kube-system/secrets/b", body: options).status == 200)
        #expect(try server.json("DELETE", "\(Self.secrets)/a", body: options).status == 200)
        #expect(try server.json("GET", Self.secrets).body["items"] == [])
        await server.stop()
    }

    @Test func `a watch that meets a value without its key ends, and says why when it is resumed`() async throws {
        let server = try await TestServer(keys: try ring("[secrets]", ["key1"]))
        let store = try #require(server.encrypted)
        #expect(try server.json("POST", Self.secrets, body: Self.secret("a", "a")).status == 201)
        let revision = try #require(server.replica.view().get(Self.key("a"))?.modRevision)
        let watch = try server.watch(Self.secrets + "?watch=1&resourceVersion=\(revision)")
        let foreign = try ring("[secrets]", ["other"])
        let value = try foreign.sealed(StoredObject.encode(Self.secret("b", "b")), at: Self.key("b"))
        _ = try await store.propose(Txn(success: [.put(Self.key("b"), value)]), fence: nil)
        try await watch.waitForEnd()
        let again = try server.watch(Self.secrets + "?watch=1&resourceVersion=\(revision)")
        let events = try await again.events { $0.contains { $0["type"] == "ERROR" } }
        #expect(events.last?["object", "code"] == 500 && !events.contains { $0["type"] == "ADDED" })
        again.end()
        await server.stop()
    }

    @Test func `quotas hold when all kinds are encrypted`() async throws {
        let server = try await TestServer(keys: try ring("['*.*']", ["key1"], provider: "aesgcm"))
        let quota: JSON = ["metadata": ["name": "few"], "spec": ["hard": ["count/configmaps": "3"]]]
        let quotas = "/api/v1/namespaces/default/resourcequotas"
        #expect(try server.json("POST", quotas, body: quota).status == 201)
        let status: JSON = ["status": ["hard": ["count/configmaps": "3"], "used": ["count/configmaps": "0"]]]
        let patch = "application/merge-patch+json"
        #expect(try server.json("PATCH", "\(quotas)/few/status", body: status, contentType: patch).status == 200)
        let client = server.client
        let made = await withTaskGroup(of: Bool.self) { group in
            for number in 0..<8 {
                group.addTask {
                    let name = JSON.string("m\(number)")
                    let map: JSON = ["kind": "ConfigMap", "apiVersion": "v1", "metadata": ["name": name]]
                    do { _ = try await client.create(.configMaps, namespace: "default", map) } catch { return false }
                    return true
                }
            }
            return await group.reduce(0) { $0 + ($1 ? 1 : 0) }
        }
        #expect(made == 3)
        let used = try server.json("GET", "\(quotas)/few").body["status", "used"]
        #expect(used == ["count/configmaps": "3"])
        let stored = server.replica.view().get(StoreKey.object(.configMaps, namespace: "default", name: "m0"))
        #expect(stored.map { $0.isEncrypted } ?? true)
        await server.stop()
    }

    @Test(arguments: [true, false])
    func `a Secret is refused while a master may not read it`(lacksKey: Bool) async throws {
        let keys = try ring("[secrets]", ["key1"])
        let server = try await TestServer(
            store: { if !lacksKey { $0.versionWanted = EntryFormat.compressedValues } },
            keys: lacksKey ? try ring("[secrets]", ["key1"], missing: keys.fingerprints) : keys)
        let answer = try server.json("POST", Self.secrets, body: Self.secret("a", "a"))
        #expect(answer.status == 503 && answer.body["message"]?.string?.contains("must be stored encrypted") == true)
        #expect(Self.stored(server, "a") == "")
        await server.stop()
    }

    @Test func `a cluster with plain Secrets stores further ones while it turns encryption on`() async throws {
        let server = try await TestServer(
            store: { $0.versionWanted = EntryFormat.compressedValues },
            keys: try ring("[secrets]", ["key1"], encrypts: false))
        #expect(try server.json("POST", Self.secrets, body: Self.secret("old", "a")).status == 201)
        server.encrypted?.use(try ring("[secrets]", ["key1"]))
        #expect(try server.json("POST", Self.secrets, body: Self.secret("a", "a")).status == 201)
        #expect(!Self.stored(server, "a").hasPrefix("k8s"))
        let before = server.replica.view().get(Self.key("a"))?.modRevision
        #expect(try server.json("PUT", "\(Self.secrets)/a", body: Self.secret("a", "a")).status == 200)
        #expect(server.replica.view().get(Self.key("a"))?.modRevision == before)
        await server.stop()
    }
}
