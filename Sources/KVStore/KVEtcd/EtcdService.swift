// The etcd v3 API of a replica: routes gRPC calls to their handlers. Its only state is the open watch and keep-alive
// streams. Each write becomes one Raft proposal, and each linearizable read one read barrier.
import KVCore
import KVReplica
import Logging
import NIOCore
import NetGRPC
import NetHTTP
import NetPKI
import Protobuf
import Raft
import Synchronization

/// The settings of the API.
package struct EtcdConfiguration: Sendable {
    /// The version that the Status call reports. Clients choose features by it.
    package var version = EtcdConfiguration.reportedVersion
    package static let reportedVersion = "3.6.0"
    package var clusterID: UInt64
    /// The prefix of the keys that outside clients may read but not write, if any.
    package var readOnlyPrefix: Key?
    /// The client URLs of a member that has not entered them itself; empty when unknown.
    package var clientURLs: @Sendable (ReplicaMember) -> [String] = { _ in [] }
    /// This member's client URLs, for the directory.
    package var advertisedURLs: [String] = []
    /// The scheme of the peers' URLs.
    package var peerScheme = "https"
    /// Whether the metrics also measure the duration of calls.
    package var measuresCalls = false
    /// A snapshot call is aborted if its client reads nothing for this time.
    package var snapshotStall = TimeAmount.seconds(30)
    /// The directory for parts of a snapshot that a slow client has not taken yet; nil selects the data directory.
    package var snapshotDirectory: String?
    /// The limit on a transaction's comparisons and on the operations of each branch. A nested transaction has a lower
    /// limit: the limit of its parent, minus the size of its parent.
    package var operationsMax = EtcdConfiguration.operationsMax
    package static let operationsMax = 128
    /// Larger requests that write are refused.
    package var requestBytesMax = EtcdConfiguration.requestBytesMax
    package static let requestBytesMax = 3 << 19
    /// The maximum number of concurrent calls on one connection.
    package var streamsMax = EtcdConfiguration.streamsMax
    package static let streamsMax = 10_000
    /// Larger messages are refused by the connection.
    var messageBytesMax: Int { requestBytesMax + (512 << 10) }
    /// Serves clients that do not speak gRPC. If nil, they get probes and metrics only.
    package var gateway: (any EtcdGateway)?
    /// If nil, the store has no users and roles, and every client that can connect may make every call.
    package var users: EtcdUserSettings?
    /// The size limit of a plain HTTP request. It is larger than `messageBytesMax`, because base64 adds a third.
    var plainBytesMax: Int { messageBytesMax * 3 / 2 }

    package init(clusterID: UInt64) { self.clusterID = clusterID }
}

/// Answers etcd's clients; give it to a `GRPCServer`.
package final class EtcdService: GRPCService {
    let replica: Replica
    let configuration: EtcdConfiguration
    let users: EtcdUsers?
    let leaderWatch: LeaderWatch
    let snapshotSlots = SnapshotSlots()
    let eventBytes = EventBytes()
    let healthWatch: HealthWatch
    private let calls: CallMetrics
    private let isWitness: Bool
    /// Whether this witness has already logged that it refuses a call.
    private let hasSentOn = Atomic<Bool>(false)

    /// The calls are counted in `metrics`.
    package init(
        _ replica: Replica, _ configuration: EtcdConfiguration, metrics: MetricsRegistry = MetricsRegistry()
    ) {
        calls = CallMetrics(metrics, isExtensive: configuration.measuresCalls)
        self.replica = replica
        self.configuration = configuration
        users = configuration.users.map { EtcdUsers($0) }
        isWitness = replica.configuration.raft.isWitness
        leaderWatch = LeaderWatch(replica)
        healthWatch = HealthWatch(replica)
    }

    package func handle(_ call: GRPCServerCall) {
        calls.note(call)
        guard leaderWatch.admit(call) else { return call.finish(EtcdStatus.noLeader) }
        let path = call.path
        guard !isWitness || isAnsweredByWitness(path) else { return sendOn(call) }
        guard let slash = path.dropFirst().firstIndex(of: "/") else { return unknown(call) }
        let method = path[path.index(after: slash)...]
        switch path[path.startIndex..<slash] {
        case "/etcdserverpb.KV": handleKV(call, method)
        case "/etcdserverpb.Watch": if method == "Watch" { EtcdWatchStream(self, call).begin() } else { unknown(call) }
        case "/etcdserverpb.Lease": handleLease(call, method)
        case "/etcdserverpb.Cluster": handleCluster(call, method)
        case "/etcdserverpb.Maintenance": handleMaintenance(call, method)
        case "/etcdserverpb.Auth": handleAuth(call, method)
        case "/v3lockpb.Lock": handleLock(call, method)
        case "/v3electionpb.Election": handleElection(call, method)
        case "/grpc.health.v1.Health": handleHealth(call, method)
        default: unknown(call)
        }
    }

    /// Whether a witness serves this call. It serves only monitoring calls; all others need keys or a log entry.
    private func isAnsweredByWitness(_ path: String) -> Bool {
        path == "/etcdserverpb.Maintenance/Status" || path.hasPrefix("/grpc.health.v1.Health/")
    }

    /// Refuses a call on a witness. The error text is the only one that makes etcd's clients retry even a write on
    /// another member.
    private func sendOn(_ call: GRPCServerCall) {
        if !hasSentOn.exchange(true, ordering: .relaxed) {
            replica.configuration.logger.notice(
                "refusing a client's request for keys: this member is a witness and has none",
                metadata: ["call": "\(call.path)"])
        }
        call.finish(EtcdStatus.noKeysHere)
    }

    private func handleKV(_ call: GRPCServerCall, _ method: Substring) {
        switch method {
        case "Range": unary(call, range)
        case "RangeStream": unary(call, rangeStream)
        case "Put": unary(call, put)
        case "DeleteRange": unary(call, delete)
        case "Txn": unary(call, txn)
        case "Compact": forRoot(call, compact)
        default: unknown(call)
        }
    }

    private func handleLease(_ call: GRPCServerCall, _ method: Substring) {
        switch method {
        case "LeaseGrant": guarded(call, catchesUp: false, grant, needs: EtcdNeeds.user)
        case "LeaseRevoke": guarded(call, revoke, needs: EtcdNeeds.revoke)
        case "LeaseKeepAlive": keepAlive(call)
        case "LeaseTimeToLive": guarded(call, timeToLive, needs: EtcdNeeds.timeToLive)
        case "LeaseLeases": guarded(call, leases, needs: EtcdNeeds.user)
        default: unknown(call)
        }
    }

    private func handleCluster(_ call: GRPCServerCall, _ method: Substring) {
        switch method {
        case "MemberList": unary(call, memberList)
        case "MemberAdd": forRoot(call, memberAdd)
        case "MemberUpdate": forRoot(call, memberUpdate)
        case "MemberRemove": forRoot(call, memberRemove)
        case "MemberPromote": forRoot(call, memberPromote)
        default: unknown(call)
        }
    }

    private func handleMaintenance(_ call: GRPCServerCall, _ method: Substring) {
        switch method {
        case "Status": unary(call, status)
        case "Alarm": unary(call, alarm)
        case "Defragment": forRoot(call, catchesUp: false, nothing)
        case "Hash": forRoot(call, catchesUp: false, hash)
        case "HashKV": forRoot(call, catchesUp: false, hashKV)
        case "Snapshot": forRoot(call, catchesUp: false, snapshot)
        case "MoveLeader": forRoot(call, catchesUp: false, moveLeader)
        case "Downgrade": unary(call) { _, _ throws(GRPCStatus) in throw EtcdStatus.noDowngrade }
        default: unknown(call)
        }
    }

    private func handleHealth(_ call: GRPCServerCall, _ method: Substring) {
        switch method {
        case "Check": unary(call, health)
        case "Watch": unary(call, healthWatch)
        default: unknown(call)
        }
    }

    func unknown(_ call: GRPCServerCall) {
        call.finish(EtcdStatus.unknownMethod(call.path))
    }

    typealias Unary = @Sendable (GRPCServerCall, [UInt8]) throws(GRPCStatus) -> Void

    func unary(_ call: GRPCServerCall, _ body: @escaping Unary) {
        call.onUnary { message in
            do throws(GRPCStatus) { try body(call, message) } catch { call.finish(error) }
        }
    }

    /// Answers a call from a task of its own. For rare calls that have to wait.
    func task(_ call: GRPCServerCall, _ body: @escaping @Sendable () async throws(GRPCStatus) -> [UInt8]) {
        Task {
            do throws(GRPCStatus) { call.reply(try await body()) } catch { call.finish(error) }
        }
    }

    /// Converts the replica's errors to statuses.
    func asking<T: Sendable>(
        _ body: @Sendable () async throws(ProposeError) -> T
    ) async throws(GRPCStatus) -> T {
        do throws(ProposeError) { return try await body() } catch { throw EtcdStatus.status(error) }
    }

    func header(_ revision: Revision? = nil) -> EtcdHeader {
        let standing = replica.standing
        return EtcdHeader(
            cluster: configuration.clusterID, member: replica.configuration.id.rawValue,
            revision: revision ?? standing.revision, term: standing.term)
    }

    func nothing(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        call.reply(ProtobufWriter.response(header()))
    }
}
