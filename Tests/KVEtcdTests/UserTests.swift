// Users and roles through the calls of members: errors, enforcement, tokens, and the JSON interface.
import API
import KVCore
import KVEtcd
import KVReplica
import NetGRPC
import Protobuf
import TestSupport
import Testing

@Suite(.serialized, .timeLimit(.minutes(5))) struct UserTests {
    private let denied = GRPCStatus(.permissionDenied, "etcdserver: permission denied")
    private let anonymous = GRPCStatus(.invalidArgument, "etcdserver: user name is empty")
    private let invalidToken = GRPCStatus(.unauthenticated, "etcdserver: invalid auth token")

    @Test func `wrong changes of users and roles are refused with etcd's errors`() async throws {
        let face = try await Face.withUsers()
        let steps: [(method: String, message: [UInt8], code: GRPCCode, text: String)] = [
            ("AuthEnable", [], .failedPrecondition, "root user does not exist"),
            ("UserAdd", texts("root", "root"), .ok, ""),
            ("AuthEnable", [], .failedPrecondition, "root user does not have root role"),
            ("UserAdd", [], .invalidArgument, "user name is empty"),
            ("UserAdd", texts("root"), .failedPrecondition, "user name already exists"),
            ("UserAdd", texts("a", "", "", "hash"), .unimplemented, "hashed passwords are not accepted"),
            ("UserGet", texts("a"), .failedPrecondition, "user name not found"),
            ("UserDelete", texts("a"), .failedPrecondition, "user name not found"),
            ("UserChangePassword", texts("a", "b"), .failedPrecondition, "user name not found"),
            ("UserGrantRole", texts("root", "r"), .failedPrecondition, "role name not found"),
            ("UserRevokeRole", texts("root", "r"), .failedPrecondition, "role is not granted to the user"),
            ("RoleAdd", [], .invalidArgument, "role name is empty"),
            ("RoleAdd", texts("r"), .ok, ""),
            ("RoleAdd", texts("r"), .failedPrecondition, "role name already exists"),
            (
                "RoleAdd", texts(String(repeating: "r", count: AuthRecord.bytesMax)), .resourceExhausted,
                "users and roles take too much space"
            ),
            ("RoleGet", texts("s"), .failedPrecondition, "role name not found"),
            ("RoleDelete", texts("s"), .failedPrecondition, "role name not found"),
            ("RoleGrantPermission", texts("r"), .invalidArgument, "permission not given"),
            ("RoleGrantPermission", texts("r") + [0x12, 0], .invalidArgument, "invalid auth management"),
            ("RoleRevokePermission", texts("r", "k"), .failedPrecondition, "permission is not granted to the role"),
            ("UserList", [], .ok, ""), ("RoleList", [], .ok, ""), ("AuthDisable", [], .ok, ""),
            ("UserGrantRole", texts("root", "root"), .ok, ""), ("AuthEnable", [], .ok, ""),
            (
                "Authenticate", texts("root", "wrong"), .invalidArgument,
                "authentication failed, invalid user ID or password"
            )
        ]
        for step in steps {
            let status = await face.refusal("etcdserverpb.Auth/\(step.method)", step.message)
            let expected = step.code == .ok ? nil : GRPCStatus(step.code, "etcdserver: \(step.text)")
            #expect(status == expected, "\(step.method)")
        }
        let status = try await face.ask("etcdserverpb.Auth/AuthStatus")
        #expect(status[2] == 1 && status[3] == 4 && face.replica.view().revision == Revision(1))
        try await face.end()
    }

    @Test func `a cluster in which a member does not report support gets no users`() async throws {
        let face = try await Face(etcd: { $0.allowUsers() })
        let text = "etcdserver: users and roles need every member to run a version that supports them"
        #expect(await face.refusal("etcdserverpb.Auth/RoleAdd", texts("r")) == GRPCStatus(.failedPrecondition, text))
        try await face.end()
    }

    @Test func `each call needs its permission, and only monitoring needs no user`() async throws {
        let face = try await Face.withUsers()
        let lease = try await face.replica.grantLease(.none, ttlSeconds: 600).id
        _ = try await face.replica.propose(Txn(success: [.put(Key("secret"), [1], lease: lease)]))
        try await face.enableAuth()
        let token = try await face.login("app")
        let id = request { $0.int64(1, lease.rawValue) }
        let leader = request { $0.message(1) { $0.string(2, "secret") } }
        var refused: [(String, [UInt8])] = [
            ("KV/Put", texts("app/a") + request { $0.int64(3, lease.rawValue) }), ("Lease/LeaseRevoke", id),
            ("Lease/LeaseTimeToLive", id + request { $0.bool(2, true) }),
            ("v3electionpb.Election/Proclaim", leader), ("v3electionpb.Election/Resign", leader)
        ]
        let onKeys = """
            KV/Range KV/RangeStream KV/Put KV/DeleteRange v3lockpb.Lock/Lock v3lockpb.Lock/Unlock
            v3electionpb.Election/Campaign v3electionpb.Election/Leader v3electionpb.Election/Observe
            """
        let ofRoot = """
            KV/Compact Cluster/MemberAdd Cluster/MemberRemove Cluster/MemberUpdate Cluster/MemberPromote
            Maintenance/Defragment Maintenance/Hash Maintenance/HashKV Maintenance/Snapshot Maintenance/MoveLeader
            Auth/AuthDisable Auth/UserAdd Auth/UserChangePassword Auth/RoleGet Auth/RoleList
            """
        for method in onKeys.split(whereSeparator: \.isWhitespace) { refused.append((String(method), texts("secret"))) }
        for method in ofRoot.split(whereSeparator: \.isWhitespace) { refused.append((String(method), [])) }
        for (method, message) in refused {
            #expect(await face.refusal(method, message, token: token) == denied, "\(method)")
            #expect(await face.refusal(method, message, token: "") == anonymous, "\(method)")
            #expect(await face.refusal(method, message, token: token + "00") == invalidToken, "\(method)")
        }
        let permitted: [(String, [UInt8])] = [
            ("KV/Put", texts("app/a")), ("Lease/LeaseGrant", []), ("Lease/LeaseKeepAlive", id),
            ("Lease/LeaseTimeToLive", id), ("Lease/LeaseLeases", []), ("v3lockpb.Lock/Lock", texts("app/lock"))
        ]
        for (method, message) in permitted {
            #expect(await face.refusal(method, message, token: token) == nil, "\(method)")
            #expect(await face.refusal(method, message, token: "") == anonymous, "\(method)")
        }
        for method in ["Cluster/MemberList", "Maintenance/Status", "Maintenance/Alarm", "Auth/AuthStatus"] {
            #expect(await face.refusal(method, token: "") == nil, "\(method)")
        }
        #expect(face.replica.view().get(Key("secret"))?.value == [1])
        try await face.end()
    }

    @Test func `a watch needs permission to begin, and gets no event after the permission has ended`() async throws {
        let face = try await Face.withUsers()
        try await face.enableAuth()
        let root = try await face.login("root")
        let metadata = [("token", try await face.login("app"))]
        let watch = try await face.channel.open("/etcdserverpb.Watch/Watch", metadata: metadata)
        for key in ["secret", "app/a"] { watch.send(request { $0.message(1) { $0.string(1, key) } }) }
        let refused = try Fields(try await watch.next() ?? [])
        #expect(refused.texts(6) == ["rpc error: code = PermissionDenied desc = etcdserver: permission denied"])
        let created = try Fields(try await watch.next() ?? [])
        #expect(refused[2] == -1 && created[3] == 1 && created[4] == 0)
        #expect(await face.refusal("KV/Put", texts("app/a", "1"), token: root) == nil)
        #expect(try Fields(try await watch.next() ?? []).messages(11).count == 1)
        #expect(await face.refusal("Auth/UserRevokeRole", texts("app", "work"), token: root) == nil)
        #expect(await face.refusal("KV/Put", texts("app/a", "2"), token: root) == nil)
        await #expect(throws: GRPCStatus(.unavailable, "etcdserver: the permission of a watch has ended")) {
            _ = try await watch.next()
        }
        try await face.end()
    }

    @Test func `a write that was not checked against the current users has no effect`() async throws {
        let face = try await Face { $0.versionWanted = EntryFormat.auth }
        try await eventually("it supports users") { face.replica.view().allowsAuth }
        try await face.replica.setAuth(AuthRecord(version: 1, isEnforced: true, bytes: []))
        let status = await face.refusal("etcdserverpb.KV/Put", texts("a"))
        #expect(status == GRPCStatus(.invalidArgument, "etcdserver: revision of auth store is old"))
        #expect(face.replica.view().keyCount == 0)
        try await face.end()
    }

    @Test func `writes and changes of roles that overlap on different members all take effect`() async throws {
        let faces = try await Face.three(isSteady: true, hasUsers: true)
        try await faces[0].enableAuth()
        let root = try await faces[1].login("root")
        await withTaskGroup { group in
            for (number, face) in faces.enumerated() {
                group.addTask {
                    for round in 0..<4 {
                        let name = texts("\(number)/\(round)")
                        #expect(await face.refusal("Auth/RoleAdd", name, token: root) == nil)
                        #expect(await face.refusal("KV/Put", name, token: root) == nil)
                    }
                }
            }
        }
        try await faces[2].replica.barrier()
        #expect(try AuthTable(faces[2].replica.auth).roles.count == 13 && faces[2].replica.view().keyCount == 12)
        try await Face.end(faces)
    }

    @Test func `a token is valid on the other members after the leader has ended`() async throws {
        let faces = try await Face.three(hasUsers: true)
        let leader = try await Face.leader(faces)
        try await leader.enableAuth()
        let token = try await leader.login("app")
        try await leader.end()
        let rest = faces.filter { $0.port != leader.port }
        for face in rest {
            try await eventually("it writes") { await face.refusal("KV/Put", texts("app/a"), token: token) == nil }
            #expect(await face.refusal("KV/Put", texts("secret"), token: token) == denied)
        }
        try await Face.end(rest)
    }

    @Test func `users and tokens survive a restart, and a new password ends the tokens`() async throws {
        let first = try await Face.withUsers()
        try await first.enableAuth()
        let token = try await first.login("app")
        try await first.end(keepsData: true)
        let face = try await Face.withUsers(directory: first.directory)
        let root = try await face.login("root")
        #expect(await face.refusal("KV/Range", texts("app/a"), token: token) == nil)
        #expect(await face.refusal("KV/Range", texts("app/a"), token: "") == anonymous)
        #expect(await face.refusal("Auth/UserChangePassword", texts("app", "unmistakable"), token: root) == nil)
        #expect(await face.refusal("KV/Range", texts("app/a"), token: token) == invalidToken)
        #expect(Shell.run("grep -rl unmistakable \(face.directory)") == "[exit 1]\n")
        try await face.end()
    }

    @Test(.enabled(if: Shell.has("curl"), "needs curl"), arguments: ["", "--http2-prior-knowledge"])
    func `a JSON client logs in and sends its token in a header`(_ version: String) async throws {
        let face = try await Face.withUsers()
        try await face.enableAuth()
        func post(_ path: String, _ body: String, token: String = "") throws -> JSON {
            let header = token.isEmpty ? version : "\(version) -H 'Authorization: \(token)'"
            return try JSON.parse(Shell.run("curl -s -m 20 \(header) http://\(face.endpoint)/v3/\(path) -d '\(body)'"))
        }
        let token = try #require(try post("auth/authenticate", #"{"name":"app","password":"app"}"#)["token"]?.string)
        let own = #"{"key":"YXBwL2E="}"#
        #expect(try post("kv/put", own, token: token)["header"]?["revision"] == .string("2"))
        #expect(try post("kv/range", own, token: token)["count"] == .string("1"))
        #expect(try post("kv/range", own)["error"] == .string(anonymous.message))
        #expect(try post("kv/range", own, token: "wrong")["code"] == .int(16))
        #expect(try post("kv/range", #"{"key":"YQ=="}"#, token: token)["error"] == .string(denied.message))
        #expect(try post("auth/role/get", #"{"role":"work"}"#, token: token)["perm"]?[0]?["key"] == .string("YXBwLw=="))
        try await face.end()
    }
}
