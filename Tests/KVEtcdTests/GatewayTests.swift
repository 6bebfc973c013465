// etcd's JSON interface as clients use it: over HTTP/1.1, and over HTTP/2 as curl does behind TLS. The answers are those
// of etcd 3.5.
import API
import KVCore
import KVEtcd
import KVGateway
import KVReplica
import NetPKI
import TestSupport
import Testing

@Suite(.serialized, .enabled(if: Shell.has("curl"), "needs curl")) struct GatewayTests {
    private func face() async throws -> Face { try await Face(etcd: { $0.gateway = JSONGateway() }) }

    private func post(
        _ face: Face, _ path: String, _ body: String, _ options: String = ""
    ) throws -> (status: String, json: JSON) {
        let text = Shell.run(
            "curl -s -m 20 \(options) -w '\\n%{http_code}' http://\(face.endpoint)\(path) -d '\(body)'")
        let lines = text.split(separator: "\n")
        return (String(lines.last ?? ""), try JSON.parse(String(lines.first ?? "")))
    }

    @Test(arguments: ["", "--http2-prior-knowledge"])
    func `keys are written, read, compared and deleted in JSON`(_ version: String) async throws {
        let face = try await face()
        #expect(try post(face, "/v3/kv/put", #"{"key":"Zm9v","value":"YmFy"}"#, version).status == "200")
        let found = try post(face, "/v3/kv/range", #"{"key":"Zm9v"}"#, version).json
        #expect(found["count"] == .string("1"))
        #expect(found["kvs"]?[0]?["key"] == .string("Zm9v") && found["kvs"]?[0]?["value"] == .string("YmFy"))
        #expect(found["header"]?["cluster_id"] == .string(String(face.replica.configuration.clusterID)))
        let transaction = """
            {"compare":[{"key":"Zm9v","target":"VERSION","version":"1"}],"success":[{"request_range":{"key":"Zm9v"}},\
            {"request_delete_range":{"key":"YQ=="}}],"failure":[]}
            """
        let done = try post(face, "/v3/kv/txn", transaction, version).json
        #expect(done["succeeded"] == .bool(true))
        #expect(done["responses"]?[0]?["response_range"]?["kvs"]?[0]?["version"] == .string("1"))
        #expect(done["responses"]?[1]?["response_delete_range"]?["header"] != nil)
        #expect(try post(face, "/v3/kv/deleterange", #"{"key":"Zm9v"}"#, version).json["deleted"] == .string("1"))
        let refused = try post(face, "/v3/kv/range", "{}", version)
        #expect(refused.status == "400" && refused.json["code"] == .int(3))
        #expect(refused.json["error"] == .string("etcdserver: key is not provided"))
        #expect(refused.json["message"] == refused.json["error"])
        try await face.end()
    }

    @Test(arguments: ["", "--http2-prior-knowledge"])
    func `a watch is a stream of objects that goes on while the client reads`(_ version: String) async throws {
        let face = try await face()
        try await face.put("a", "1")
        let folder = Shell.temporaryDirectory()
        defer { Shell.remove(folder) }
        let watcher = ChildProcess(
            """
            curl -sN \(version) http://\(face.endpoint)/v3/watch \
            -d '{"create_request":{"key":"YQ==","start_revision":"1"}}'
            """, in: folder)
        defer { watcher.end() }
        try await eventually("the past event came") { watcher.log.contains(#""value":"MQ==""#) }
        try await face.put("a", "2")
        try await eventually("the new event came") { watcher.log.contains(#""value":"Mg==""#) }
        let first = try JSON.parse(String(watcher.log.split(separator: "\n").first ?? ""))
        #expect(first["result"]?["created"] == .bool(true))
        try await face.end()
    }

    @Test func `a watch ends at the member when its client goes`() async throws {
        let face = try await face()
        let before = face.replica.status.watchCount
        for version in ["", "--http2-prior-knowledge"] {
            _ = Shell.run(
                "curl -sN -m 1 \(version) http://\(face.endpoint)/v3/watch -d '{\"create_request\":{\"key\":\"YQ==\"}}'"
            )
            try await eventually("the watch is gone") { face.replica.status.watchCount == before }
        }
        try await face.end()
    }

    @Test func `leases are granted, renewed and revoked, and a lease that is gone has no lifetime`() async throws {
        let face = try await face()
        #expect(try post(face, "/v3/lease/grant", #"{"TTL":50,"ID":7}"#).json["TTL"] == .string("50"))
        #expect(try post(face, "/v3/lease/keepalive", #"{"ID":"7"}"#).json["result"]?["TTL"] == .string("50"))
        #expect(try post(face, "/v3/kv/lease/timetolive", #"{"ID":7}"#).json["grantedTTL"] == .string("50"))
        #expect(try post(face, "/v3/lease/revoke", #"{"ID":7}"#).status == "200")
        #expect(try post(face, "/v3/lease/revoke", #"{"ID":7}"#).status == "404")
        let gone = try post(face, "/v3/lease/keepalive", #"{"ID":7}"#).json
        #expect(gone["result"]?["ID"] == .string("7") && gone["result"]?["TTL"] == nil)
        try await face.end()
    }

    @Test func `a large answer arrives complete`() async throws {
        let face = try await face()
        for index in 0..<4 { try await face.put("big\(index)", String(repeating: "x", count: 300_000)) }
        for version in ["", "--http2-prior-knowledge"] {
            let found = try post(face, "/v3/kv/range", #"{"key":"Yg==","range_end":"Yw=="}"#, version).json
            #expect(found["kvs"]?.array?.map { $0["value"]?.string?.count } == Array(repeating: 400_000, count: 4))
        }
        try await face.end()
    }

    @Test func `a client that reads a large answer slowly delays no others`() async throws {
        let face = try await face()
        for index in 0..<8 { try await face.put("big\(index)", String(repeating: "x", count: 1_000_000)) }
        let folder = Shell.temporaryDirectory()
        defer { Shell.remove(folder) }
        let body = #"{"key":"Yg==","range_end":"Yw=="}"#
        let slow = ChildProcess(
            "curl -s --limit-rate 100K -o answer http://\(face.endpoint)/v3/kv/range -d '\(body)'", in: folder)
        defer { slow.end() }
        try await eventually("the answer begins") { Shell.succeeds("[ -s \(folder)/answer ]") }
        #expect(try post(face, "/v3/kv/range", #"{"key":"YQ=="}"#).status == "200")
        slow.end("KILL")
        try await face.end()
    }

    @Test func `web pages, other methods, unknown paths and large bodies are refused`() async throws {
        let face = try await face()
        let page = try post(face, "/v3/kv/put", #"{"key":"Zm9v"}"#, "-H 'Origin: http://page.example'")
        #expect(page.status == "403" && page.json["code"] == .int(7))
        #expect(face.get("/v3/kv/range").status == 405)
        #expect(face.get("/v3/kv/nothing").status == 404)
        for version in ["", "--http2-prior-knowledge"] {
            let status = Shell.run(
                """
                head -c 8000000 /dev/zero | curl -s -m 20 \(version) -o /dev/null -w '%{http_code}' \
                --data-binary @- http://\(face.endpoint)/v3/kv/put
                """)
            #expect(status == "413", "\(version)")
        }
        try await face.end()
    }

    @Test func `without the gateway a member takes no request in JSON`() async throws {
        let face = try await Face()
        for version in ["", "--http2-prior-knowledge"] {
            let status = Shell.run(
                "curl -s \(version) -o /dev/null -w '%{http_code}' http://\(face.endpoint)/v3/kv/range -d '{}'")
            #expect(status == "405", "\(version)")
        }
        try await face.end()
    }

    @Test func `the switch of the gateway is on unless it is turned off`() throws {
        #expect(try EtcdFlags(arguments: ["--enable-grpc-gateway"], environment: [:]).arguments.isEmpty)
        let off = try EtcdFlags(arguments: [], environment: ["ETCD_ENABLE_GRPC_GATEWAY": "false"])
        #expect(off.arguments == ["--no-enable-grpc-gateway"] && off.warnings.isEmpty)
    }
}
