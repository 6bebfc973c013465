// Identifies the user behind a call. Holds this member's decoded users and roles, the last use of each token, and the
// threads that hash passwords. The replicated state is the only source of permissions; this file only caches it.
import Glibc
import KVCore
import NIOPosix
import NetGRPC
import NetPKI
import Protobuf
import Synchronization

/// The settings of users and roles.
package struct EtcdUserSettings: Sendable {
    /// A token expires when it has not been used for this time.
    package var tokenSeconds: Int64 = 300
    /// Whether the common name of a client certificate names the user of a call without a token.
    package var trustsCommonNames = false
    /// The cost of new password hashes.
    package var passwordRounds = PasswordHash.rounds

    package init() {}
}

/// Authenticates the callers of one `EtcdService`.
final class EtcdUsers: Sendable {
    private static let hashThreads = 2
    /// Further logins and password changes are refused while this many wait for a thread.
    private static let hashesWaitingMax = 64
    /// Lowers the scheduling priority of the hashing threads.
    private static let niceness: Int32 = 5
    private static let threads: NIOThreadPool = {
        let pool = NIOThreadPool(numberOfThreads: hashThreads)
        pool.start()
        return pool
    }()

    let settings: EtcdUserSettings
    /// The last decoded table, and the hash of the record that it came from.
    private let decoded = Mutex<(hash: UInt64?, table: AuthTable)>((nil, AuthTable()))
    private let tokenUses: Mutex<TokenUses>
    /// The tokens of open calls that came through a gateway, since those calls have no gRPC metadata. Each entry
    /// retains its call, so that no other call can get the same `ObjectIdentifier`.
    private let gatewayTokens = Mutex<[ObjectIdentifier: (call: GRPCServerCall, token: String)]>([:])
    private let hashesWaiting = Atomic<Int>(0)

    init(_ settings: EtcdUserSettings) {
        self.settings = settings
        tokenUses = Mutex(TokenUses(ttlSeconds: settings.tokenSeconds))
    }

    /// Seconds since 1970.
    static var now: Int64 { Int64(time(nil)) }

    /// Decodes the replicated record of users and roles, or returns the cached result.
    func table(_ record: AuthRecord?) throws(GRPCStatus) -> AuthTable {
        let cached = decoded.withLock { $0 }
        if cached.hash == record?.hash64 { return cached.table }
        do throws(ProtobufError) {
            let table = try AuthTable(record)
            decoded.withLock { $0 = (record?.hash64, table) }
            return table
        } catch { throw EtcdStatus.corrupt }
    }

    /// Treats the call as if it had the token in its metadata.
    func attachToken(_ token: String, for call: GRPCServerCall) {
        let id = ObjectIdentifier(call)
        gatewayTokens.withLock { $0[id] = (call, token) }
        call.onClose { [self] in gatewayTokens.withLock { $0[id] = nil } }
    }

    /// The user that makes the call. A token takes precedence over a certificate. With `ignoresAge`, a token is
    /// accepted however long it was not used.
    func user(of call: GRPCServerCall, _ table: AuthTable, ignoresAge: Bool = false) throws(GRPCStatus) -> Key {
        let metadataToken = call.metadata("token") ?? call.metadata("authorization")
        guard let text = metadataToken ?? gatewayTokens.withLock({ $0[ObjectIdentifier(call)]?.token }), !text.isEmpty
        else {
            guard settings.trustsCommonNames, let name = call.clientCertificate?.commonName, !name.isEmpty else {
                throw EtcdStatus.userEmpty
            }
            return Key(name)
        }
        guard let token = AuthToken(String(text.trimmingPrefix("Bearer ")), table) else {
            throw EtcdStatus.invalidToken
        }
        let isUnexpired = tokenUses.withLock { $0.use(token, now: Self.now) }
        guard isUnexpired || ignoresAge else { throw EtcdStatus.invalidToken }
        return token.user
    }

    /// Runs the body on a thread for password hashes, unless the client has gone by then.
    func runOnHashThread<T: Sendable>(
        for call: GRPCServerCall, _ body: @escaping @Sendable () throws -> T
    ) async throws(GRPCStatus) -> T {
        defer { hashesWaiting.subtract(1, ordering: .relaxed) }
        guard hashesWaiting.add(1, ordering: .relaxed).newValue <= Self.hashesWaitingMax else {
            throw EtcdStatus.tooManyRequests
        }
        do {
            return try await Self.threads.runIfActive {
                guard !call.isClosed else { throw EtcdStatus.cancelled }
                // On Linux, ID 0 means the calling thread only. If the call fails, no harm is done.
                _ = setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, Self.niceness)
                return try body()
            }
        } catch { throw error as? GRPCStatus ?? EtcdStatus.hashFailed(error) }
    }
}

/// Wraps the service for one gateway request, and attaches the token of its `Authorization` header to the call.
struct AuthorizedService: GRPCService {
    let service: EtcdService
    let token: String

    func handle(_ call: GRPCServerCall) {
        service.users?.attachToken(token, for: call)
        service.handle(call)
    }
}
