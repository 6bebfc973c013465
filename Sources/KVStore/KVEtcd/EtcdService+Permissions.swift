// Enforces users' permissions. A member checks against its own state, which may be stale, so it catches up with the
// leader and checks again before it refuses. A stale state must never permit a write: a transaction names the version
// of the users and roles that permitted it, and the other changing calls catch up before they are checked. Only the
// grant and the renewal of a lease do not, because they touch no key.
import KVCore
import KVReplica
import NIOCore
import NetGRPC

extension EtcdService {
    /// A transaction is refused after users or roles have changed this often while it was under way.
    static let authAttemptsMax = 16

    /// The reason why this version of users and roles refuses the call; nil if it permits the call. With
    /// `ignoresAge`, a token is accepted however long it was not used. `record` holds the replicated users and roles;
    /// it is nil if the store never had any.
    func permissionError(
        _ call: GRPCServerCall, _ requirement: AuthRequirement, _ record: AuthRecord?, ignoresAge: Bool = false
    ) -> GRPCStatus? {
        guard let users, record?.isEnforced == true else { return nil }
        do throws(GRPCStatus) {
            let table = try users.table(record)
            let user = try users.user(of: call, table, ignoresAge: ignoresAge)
            return table.permits(user, requirement) ? nil : EtcdStatus.denied
        } catch { return error }
    }

    /// Runs the body if the caller may read: at once, or on the call's event loop after a second check. Otherwise ends
    /// the call. `record` must not be older than the data that the body sends.
    func whenPermitted(
        _ call: GRPCServerCall, _ requirement: @autoclosure () -> AuthRequirement, _ record: AuthRecord?,
        _ body: @escaping @Sendable () -> Void
    ) {
        guard record?.isEnforced == true else { return body() }
        let requirement = requirement()
        guard permissionError(call, requirement, record) != nil else { return body() }
        Task { [self] in
            do throws(GRPCStatus) {
                try await authorize(call, requirement)
                call.eventLoop.execute(body)
            } catch { call.finish(error) }
        }
    }

    /// Throws unless the caller has the rights. Returns the version of the users and roles that permit the call; nil if
    /// authentication is disabled.
    @discardableResult
    func authorize(
        _ call: GRPCServerCall, _ requirement: AuthRequirement, ignoresAge: Bool = false
    ) async throws(GRPCStatus) -> UInt64? {
        do throws(GRPCStatus) { return try await authorizeLocally(call, requirement, ignoresAge: ignoresAge) } catch let
            refused
        {
            do throws(ProposeError) { try await replica.barrier() } catch {
                // This member may be too stale to know the token. Reports the barrier's error instead of
                // `invalidToken`, so that the client keeps its token.
                throw refused == EtcdStatus.invalidToken ? EtcdStatus.status(error) : refused
            }
            return try await authorizeLocally(call, requirement, ignoresAge: ignoresAge)
        }
    }

    /// Like `authorize`, but checks only against this member's current state.
    private func authorizeLocally(
        _ call: GRPCServerCall, _ requirement: AuthRequirement, ignoresAge: Bool
    ) async throws(GRPCStatus) -> UInt64? {
        guard let users, let record = replica.auth, record.isEnforced else { return nil }
        let table = try users.table(record)
        let user = try users.user(of: call, table, ignoresAge: ignoresAge)
        guard table.permits(user, requirement) else { throw EtcdStatus.denied }
        guard !table.isRoot(user) else { return record.version }
        // A request that touches a lease also needs the rights to all keys of that lease.
        for id in requirement.readLeases.union(requirement.writtenLeases) {
            let (lease, _) = try await mappingErrors { () async throws(ProposeError) in try await replica.lease(id) }
            let keys = (lease?.keys ?? []).map { KeyRange($0) }
            let isWritten = requirement.writtenLeases.contains(id)
            let keyRequirement = isWritten ? AuthRequirement(writes: keys) : AuthRequirement(reads: keys)
            guard table.permits(user, keyRequirement) else { throw EtcdStatus.denied }
        }
        return record.version
    }

    /// Proposes a transaction if the caller may run it.
    func transact(_ txn: Txn, for call: GRPCServerCall) async throws(GRPCStatus) -> TxnResult {
        let requirement = AuthRequirement(txn)
        return try await transact(txn) { () async throws(GRPCStatus) in try await authorize(call, requirement) }
    }

    /// Proposes a transaction under the version of users and roles that `permission` returns, and repeats both steps if
    /// that version was outdated.
    func transact(
        _ txn: Txn, _ permission: () async throws(GRPCStatus) -> UInt64?
    ) async throws(GRPCStatus) -> TxnResult {
        for _ in 0..<Self.authAttemptsMax {
            let version = try await permission()
            do throws(ProposeError) { return try await replica.propose(txn, auth: version) } catch {
                guard error == .refused(.authChanged) else { throw EtcdStatus.status(error) }
            }
        }
        throw EtcdStatus.authChanged
    }

    /// The current version of the users and roles, for a transaction that is already authorized; nil if authentication
    /// is disabled.
    var enforcedAuthVersion: UInt64? { replica.auth.flatMap { $0.isEnforced ? $0.version : nil } }
}

// MARK: Calls other than reads and writes of keys

extension EtcdService {
    typealias RequirementDecoder = @Sendable ([UInt8]) throws(GRPCStatus) -> AuthRequirement

    /// Serves a unary call if the caller has the rights that `needs` derives from the request. With `catchesUp`, the
    /// member first applies all committed changes of users and roles. Calls that must work without a leader pass false.
    func serveAuthorized(
        _ call: GRPCServerCall, catchesUp: Bool = true, _ body: @escaping UnaryHandler,
        needs: @escaping RequirementDecoder
    ) {
        guard users != nil else { return serveUnary(call, body) }
        serveUnary(call) { [self] (call, message) throws(GRPCStatus) in
            guard catchesUp || replica.auth?.isEnforced == true else { return try body(call, message) }
            let requirement = try needs(message)
            Task { [self] in
                do throws(GRPCStatus) {
                    if catchesUp { try await readBarrier() }
                    try await authorize(call, requirement)
                } catch { return call.finish(error) }
                call.eventLoop.execute {
                    do throws(GRPCStatus) { try body(call, message) } catch { call.finish(error) }
                }
            }
        }
    }

    /// Serves a unary call to users with the role `root`.
    func serveRootOnly(_ call: GRPCServerCall, catchesUp: Bool = true, _ body: @escaping UnaryHandler) {
        serveAuthorized(call, catchesUp: catchesUp, body) { _ in .root }
    }
}

/// Derives from an encoded request the rights that its caller needs.
enum RequiredRights {
    /// Any authenticated user may make the call.
    static func anyUser(_ message: [UInt8]) -> AuthRequirement { AuthRequirement() }

    /// Revoking a lease deletes its keys.
    static func revoke(_ message: [UInt8]) throws(GRPCStatus) -> AuthRequirement {
        var requirement = AuthRequirement()
        requirement.writtenLeases = [LeaseID(rawValue: try EtcdRequests.integerFields(message)[1] ?? 0)]
        return requirement
    }

    /// Asking for the keys of a lease needs the right to read them. Request fields: 1 lease ID, 2 whether to list keys.
    static func timeToLive(_ message: [UInt8]) throws(GRPCStatus) -> AuthRequirement {
        let integers = try EtcdRequests.integerFields(message)
        var requirement = AuthRequirement()
        let wantsKeys = (integers[2] ?? 0) != 0
        if wantsKeys { requirement.readLeases = [LeaseID(rawValue: integers[1] ?? 0)] }
        return requirement
    }

    /// Leader and Observe read the keys below the election's name.
    static func observer(_ message: [UInt8]) throws(GRPCStatus) -> AuthRequirement {
        AuthRequirement(reads: [.prefix(EtcdCandidacy.prefix(try EtcdRequests.bytes(1, message)))])
    }

    /// Lock and Campaign also write a key there, with a lease.
    static func candidate(_ message: [UInt8]) throws(GRPCStatus) -> AuthRequirement {
        var requirement = try observer(message)
        requirement.writes = requirement.reads
        if let lease = try EtcdRequests.integerFields(message)[2], lease != 0 {
            requirement.writtenLeases = [LeaseID(rawValue: lease)]
        }
        return requirement
    }

    static func unlock(_ message: [UInt8]) throws(GRPCStatus) -> AuthRequirement {
        AuthRequirement(writes: [KeyRange(Key(try EtcdRequests.bytes(1, message)))])
    }

    /// Proclaim and Resign compare and write the leader's key. Their field 1 is a `LeaderKey` (2 key, 4 lease).
    static func leader(_ message: [UInt8]) throws(GRPCStatus) -> AuthRequirement {
        let leader = try EtcdRequests.bytes(1, message)
        let key = KeyRange(Key(try EtcdRequests.bytes(2, leader)))
        var requirement = AuthRequirement(reads: [key], writes: [key])
        if let lease = try EtcdRequests.integerFields(leader)[4], lease != 0 {
            requirement.writtenLeases = [LeaseID(rawValue: lease)]
        }
        return requirement
    }
}
