// etcd's Auth service. A change reads the current users and roles, checks that the caller is an administrator, and
// proposes the changed table as the successor of the one that it read. If another change came first, it starts over.
// Passwords are hashed on the member that receives them, and never reach the log.
import KVCore
import KVReplica
import NetGRPC
import Protobuf

extension EtcdService {
    private typealias Edit = @Sendable (inout AuthTable) throws(AuthRefusal) -> Void

    /// How long a change waits for all members to report that they support users and roles. In a new cluster, these
    /// reports arrive within the first second.
    private static let authSupportTimeout = Duration.seconds(3)

    func handleAuth(_ call: GRPCServerCall, _ method: Substring) {
        guard let users else { return handleWithoutUsers(call, method) }
        serveUnary(call) { [self] (call, message) throws(GRPCStatus) in
            replyAsync(call) { [self] () async throws(GRPCStatus) in
                try await authResponse(call, method, message, users)
            }
        }
    }

    /// Serves the Auth calls of a store without users, such as the one built into a Tern master (control-plane node).
    /// The status, the lists and `AuthDisable` get an empty answer; all other calls are refused.
    private func handleWithoutUsers(_ call: GRPCServerCall, _ method: Substring) {
        switch method {
        case "AuthStatus", "AuthDisable", "UserList", "RoleList": serveUnary(call, replyEmpty)
        case "Authenticate": serveUnary(call) { _, _ throws(GRPCStatus) in throw EtcdStatus.authNotEnabled }
        default: serveUnary(call) { _, _ throws(GRPCStatus) in throw EtcdStatus.noAuth }
        }
    }

    /// Serves one Auth call and returns the encoded response. Field 1 of a request is the name of a user or role.
    private func authResponse(
        _ call: GRPCServerCall, _ method: Substring, _ message: [UInt8], _ users: EtcdUsers
    ) async throws(GRPCStatus) -> [UInt8] {
        try await readBarrier()
        let table = try users.table(replica.auth)
        let name = Key(try EtcdRequests.bytes(1, message))
        switch method {
        case "Authenticate":
            let password = try EtcdRequests.bytes(2, message)
            return try await authenticate(call, name, password, users)
        case "AuthStatus":
            return ProtobufWriter.response(header()) { writer in
                writer.bool(2, table.isEnabled)
                writer.uint64(3, table.revision)
            }
        case "UserGet":
            // Users may also read their own entry and, in the next case, their own roles.
            try requireRoot(call, table, users) { $0 == name }
            guard let user = table.users[name] else { throw EtcdStatus.userNotFound }
            return nameListResponse(user.roles)
        case "RoleGet":
            try requireRoot(call, table, users) { table.users[$0]?.roles.contains(name) == true }
            guard let granted = table.roles[name] else { throw EtcdStatus.roleNotFound }
            // The role `root` is shown with the right to read and write all keys.
            let permissions = name == AuthTable.root ? [AuthPermission(.readWrite, key: [], end: [0])] : granted
            return ProtobufWriter.response(header()) { for permission in permissions { $0.permission(2, permission) } }
        case "UserList", "RoleList":
            try requireRoot(call, table, users)
            return nameListResponse(method == "UserList" ? table.users.keys.sorted() : table.roles.keys.sorted())
        default:
            // Checked before the request is decoded, so that only administrators can have a password hashed.
            try requireRoot(call, table, users)
            let edit = try await decodeEdit(call, method, name, message, users)
            try await updateAuthTable(users) { (table: inout AuthTable) throws(GRPCStatus) in
                try requireRoot(call, table, users)
                do throws(AuthRefusal) { try edit(&table) } catch { throw EtcdStatus.status(error) }
            }
            return ProtobufWriter.response(header())
        }
    }

    private func nameListResponse(_ names: [Key]) -> [UInt8] {
        ProtobufWriter.response(header()) { for name in names { $0.field(2, bytes: name.bytes) } }
    }

    /// Throws unless authentication is disabled, the caller has the role `root`, or `except` accepts the caller's name.
    private func requireRoot(
        _ call: GRPCServerCall, _ table: AuthTable, _ users: EtcdUsers, except: (Key) -> Bool = { _ in false }
    ) throws(GRPCStatus) {
        guard table.isEnabled else { return }
        let user = try users.user(of: call, table)
        guard table.isRoot(user) || except(user) else { throw EtcdStatus.denied }
    }

    /// The change that a request asks for. `name` is its first field: a user or a role.
    private func decodeEdit(
        _ call: GRPCServerCall, _ method: Substring, _ name: Key, _ message: [UInt8], _ users: EtcdUsers
    ) async throws(GRPCStatus) -> Edit {
        // The meaning of these fields depends on the method.
        let field2 = try EtcdRequests.bytes(2, message)
        let field3 = try EtcdRequests.bytes(3, message)
        switch method {
        case "AuthEnable": return { (table) throws(AuthRefusal) in try table.enable() }
        case "AuthDisable": return { $0.disable() }
        case "UserAdd":
            // Fields: 2 password, 3 options (whose field 1 is `no_password`), 4 hashed password.
            guard try EtcdRequests.bytes(4, message).isEmpty else { throw EtcdStatus.noHashedPassword }
            let hasNoPassword = try (EtcdRequests.integerFields(field3)[1] ?? 0) != 0
            let passwordHash: [UInt8] = hasNoPassword ? [] : try await hashPassword(field2, call, users)
            let user = AuthUser(password: passwordHash, hasNoPassword: hasNoPassword)
            return { (table) throws(AuthRefusal) in try table.addUser(name, user) }
        case "UserChangePassword":
            // Fields: 2 password, 3 hashed password.
            guard field3.isEmpty else { throw EtcdStatus.noHashedPassword }
            let hash = field2.isEmpty ? [] : try await hashPassword(field2, call, users)
            return { (table) throws(AuthRefusal) in try table.setPassword(of: name, hash) }
        case "UserDelete": return { (table) throws(AuthRefusal) in try table.deleteUser(name) }
        case "UserGrantRole": return { (table) throws(AuthRefusal) in try table.grantRole(Key(field2), to: name) }
        case "UserRevokeRole": return { (table) throws(AuthRefusal) in try table.revokeRole(Key(field2), from: name) }
        case "RoleAdd": return { (table) throws(AuthRefusal) in try table.addRole(name) }
        case "RoleDelete": return { (table) throws(AuthRefusal) in try table.deleteRole(name) }
        case "RoleGrantPermission":
            guard try EtcdRequests.message(2, message) != nil else { throw EtcdStatus.permissionNotGiven }
            let permission = try EtcdRequests.decoding { () throws(ProtobufError) in
                try AuthPermission(ProtobufReader(field2))
            }
            return { (table) throws(AuthRefusal) in try table.grant(permission, to: name) }
        case "RoleRevokePermission":
            return { (table) throws(AuthRefusal) in try table.revoke(key: field2, end: field3, from: name) }
        default: throw EtcdStatus.unknownMethod(call.path)
        }
    }

    private func hashPassword(
        _ password: [UInt8], _ call: GRPCServerCall, _ users: EtcdUsers
    ) async throws(GRPCStatus) -> [UInt8] {
        try await users.runOnHashThread(for: call) {
            try PasswordHash(password, rounds: users.settings.passwordRounds).stored
        }
    }

    /// Replicates a change of the table, and returns the changed table. If another change came first, `edit` runs
    /// again on the newer table.
    @discardableResult
    private func updateAuthTable(
        _ users: EtcdUsers, _ edit: (inout AuthTable) throws(GRPCStatus) -> Void
    ) async throws(GRPCStatus) -> AuthTable {
        for _ in 0..<Self.authAttemptsMax {
            let old = replica.auth
            let before = try users.table(old)
            var table = before
            try edit(&table)
            guard table != before else { return table }
            let record = table.record(version: (old?.version ?? 0) &+ 1)
            guard record.bytes.count <= AuthRecord.bytesMax else { throw EtcdStatus.tooManyUsers }
            try await waitForAuthSupport()
            do throws(ProposeError) {
                try await replica.setAuth(record)
                return table
            } catch {
                guard error == .refused(.authChanged) else { throw EtcdStatus.status(error) }
            }
        }
        throw EtcdStatus.authChanged
    }

    /// Waits until all members run a version that supports users and roles.
    private func waitForAuthSupport() async throws(GRPCStatus) {
        let end = ContinuousClock.now + Self.authSupportTimeout
        while !replica.view().allowsAuth {
            guard ContinuousClock.now < end else { throw EtcdStatus.notCapable }
            do { try await Task.sleep(for: .milliseconds(20)) } catch { throw EtcdStatus.stopped }
        }
    }

    /// Checks the password, and returns a response with a new token.
    private func authenticate(
        _ call: GRPCServerCall, _ name: Key, _ password: [UInt8], _ users: EtcdUsers
    ) async throws(GRPCStatus) -> [UInt8] {
        let before = try users.table(replica.auth)
        guard before.isEnabled else { throw EtcdStatus.authNotEnabled }
        let stored = before.users[name]?.password ?? []
        let isPasswordCorrect = try await users.runOnHashThread(for: call) {
            if let hash = PasswordHash(stored: stored) { return try hash.matches(password) }
            // An unknown user takes as long as a wrong password, so that the time does not reveal names.
            _ = try PasswordHash(password, rounds: users.settings.passwordRounds)
            return false
        }
        guard isPasswordCorrect else { throw EtcdStatus.authFailed }
        // The first login generates the cluster's secret for signing tokens.
        let table = try await updateAuthTable(users) { (table: inout AuthTable) throws(GRPCStatus) in
            guard table.isEnabled else { throw EtcdStatus.authNotEnabled }
            guard table.users[name]?.password == stored else { throw EtcdStatus.authFailed }
            if table.secret.isEmpty { table.secret = randomBytes(32) }
        }
        let token = AuthToken(user: name, issued: EtcdUsers.now).text(table)
        return ProtobufWriter.response(header()) { $0.string(2, token) }
    }
}
