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
    /// The client URLs of a member that has not published them itself; empty when unknown.
    package var clientURLs: @Sendable (ReplicaMember) -> [String] = { _ in [] }
    /// This member's client URLs, for the directory.
    package var advertisedURLs: [String] = []
    /// The scheme of the peers' URLs.
    package var peerScheme = "https"
    /// Whether the metrics also measure the duration of calls.
    package var measuresCalls = false
    /// A snapshot call is aborted if its client reads nothing for this time.
    package var snapshotStallTimeout = TimeAmount.seconds(30)
    /// The directory for parts of a snapshot that a slow client has not taken yet; nil selects the data directory.
    package var snapshotDirectory: String?
    /// The limit on a transaction's comparisons and on the operations of each branch. A nested transaction has a lower
    /// limit: the limit of its parent, minus the length of the longest of the parent's three lists.
    package var operationsMax = EtcdConfiguration.operationsMax
    package static let operationsMax = 128
    /// Larger requests that write are refused.
    package var requestBytesMax = EtcdConfiguration.requestBytesMax
    /// 1.5 MiB, as in etcd.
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
    /// Identifies callers; nil if this store has no users and roles.
    let users: EtcdUsers?
    /// Refuses or ends the calls that require a leader (`hasleader`) while there is none.
    let leaderWatch: LeaderWatch
    let snapshotSlots = SnapshotSlots()
    let encodedEvents = EncodedEventCache()
    let healthWatch: HealthWatch
    private let callMetrics: CallMetrics
    private let isWitness: Bool
    /// Whether this witness has already logged that it refuses a call.
    private let hasLoggedWitnessRefusal = Atomic<Bool>(false)

    /// The calls are counted in `metrics`.
    package init(
        _ replica: Replica, _ configuration: EtcdConfiguration, metrics: MetricsRegistry = MetricsRegistry()
    ) {
        callMetrics = CallMetrics(metrics, measuresDurations: configuration.measuresCalls)
        self.replica = replica
        self.configuration = configuration
        users = configuration.users.map { EtcdUsers($0) }
        isWitness = replica.configuration.raft.isWitness
        leaderWatch = LeaderWatch(replica)
        healthWatch = HealthWatch(replica)
    }

    package func handle(_ call: GRPCServerCall) {
        callMetrics.track(call)
        guard leaderWatch.admit(call) else { return call.finish(EtcdStatus.noLeader) }
        let path = call.path
        guard !isWitness || isAnsweredByWitness(path) else { return rejectOnWitness(call) }
        guard let slash = path.dropFirst().firstIndex(of: "/") else { return rejectUnknownMethod(call) }
        let method = path[path.index(after: slash)...]
        switch path[path.startIndex..<slash] {
        case "/etcdserverpb.KV": handleKV(call, method)
        case "/etcdserverpb.Watch":
            if method == "Watch" { EtcdWatchStream(self, call).begin() } else { rejectUnknownMethod(call) }
        case "/etcdserverpb.Lease": handleLease(call, method)
        case "/etcdserverpb.Cluster": handleCluster(call, method)
        case "/etcdserverpb.Maintenance": handleMaintenance(call, method)
        case "/etcdserverpb.Auth": handleAuth(call, method)
        case "/v3lockpb.Lock": handleLock(call, method)
        case "/v3electionpb.Election": handleElection(call, method)
        case "/grpc.health.v1.Health": handleHealth(call, method)
        default: rejectUnknownMethod(call)
        }
    }

    /// Whether a witness (a member that votes but stores no keys) serves this call. It serves only monitoring calls;
    /// all others need keys or a log entry.
    private func isAnsweredByWitness(_ path: String) -> Bool {
        path == "/etcdserverpb.Maintenance/Status" || path.hasPrefix("/grpc.health.v1.Health/")
    }

    /// Refuses a call on a witness. The error text is the only one that makes etcd's clients retry even a write on
    /// another member.
    private func rejectOnWitness(_ call: GRPCServerCall) {
        if !hasLoggedWitnessRefusal.exchange(true, ordering: .relaxed) {
            replica.configuration.logger.notice(
                "refusing a client's request for keys: this member is a witness and has none",
                metadata: ["call": "\(call.path)"])
        }
        call.finish(EtcdStatus.noKeysHere)
    }

    private func handleKV(_ call: GRPCServerCall, _ method: Substring) {
        switch method {
        case "Range": serveUnary(call, range)
        case "RangeStream": serveUnary(call, rangeStream)
        case "Put": serveUnary(call, put)
        case "DeleteRange": serveUnary(call, delete)
        case "Txn": serveUnary(call, txn)
        case "Compact": serveRootOnly(call, compact)
        default: rejectUnknownMethod(call)
        }
    }

    /// `serveAuthorized` and `serveRootOnly` check the caller's rights before they run the handler. They first wait for
    /// a read barrier, unless `catchesUp` is false. Handlers passed to `serveUnary` do any checks themselves.
    private func handleLease(_ call: GRPCServerCall, _ method: Substring) {
        switch method {
        case "LeaseGrant": serveAuthorized(call, catchesUp: false, grant, needs: RequiredRights.anyUser)
        case "LeaseRevoke": serveAuthorized(call, revoke, needs: RequiredRights.revoke)
        case "LeaseKeepAlive": keepAlive(call)
        case "LeaseTimeToLive": serveAuthorized(call, timeToLive, needs: RequiredRights.timeToLive)
        case "LeaseLeases": serveAuthorized(call, leases, needs: RequiredRights.anyUser)
        default: rejectUnknownMethod(call)
        }
    }

    private func handleCluster(_ call: GRPCServerCall, _ method: Substring) {
        switch method {
        case "MemberList": serveUnary(call, memberList)
        case "MemberAdd": serveRootOnly(call, memberAdd)
        case "MemberUpdate": serveRootOnly(call, memberUpdate)
        case "MemberRemove": serveRootOnly(call, memberRemove)
        case "MemberPromote": serveRootOnly(call, memberPromote)
        default: rejectUnknownMethod(call)
        }
    }

    private func handleMaintenance(_ call: GRPCServerCall, _ method: Substring) {
        switch method {
        case "Status": serveUnary(call, status)
        case "Alarm": serveUnary(call, alarm)
        case "Defragment": serveRootOnly(call, catchesUp: false, replyEmpty)
        case "Hash": serveRootOnly(call, catchesUp: false, hash)
        case "HashKV": serveRootOnly(call, catchesUp: false, hashKV)
        case "Snapshot": serveRootOnly(call, catchesUp: false, snapshot)
        case "MoveLeader": serveRootOnly(call, catchesUp: false, moveLeader)
        case "Downgrade": serveUnary(call) { _, _ throws(GRPCStatus) in throw EtcdStatus.noDowngrade }
        default: rejectUnknownMethod(call)
        }
    }

    private func handleHealth(_ call: GRPCServerCall, _ method: Substring) {
        switch method {
        case "Check": serveUnary(call, health)
        case "Watch": serveUnary(call, watchHealth)
        default: rejectUnknownMethod(call)
        }
    }

    func rejectUnknownMethod(_ call: GRPCServerCall) {
        call.finish(EtcdStatus.unknownMethod(call.path))
    }

    typealias UnaryHandler = @Sendable (GRPCServerCall, [UInt8]) throws(GRPCStatus) -> Void

    /// Passes the call's single request message to `body`, which must reply. A thrown status ends the call.
    func serveUnary(_ call: GRPCServerCall, _ body: @escaping UnaryHandler) {
        call.onUnary { message in
            do throws(GRPCStatus) { try body(call, message) } catch { call.finish(error) }
        }
    }

    /// Answers a call from a task of its own. For rare calls that have to wait.
    func replyAsync(_ call: GRPCServerCall, _ body: @escaping @Sendable () async throws(GRPCStatus) -> [UInt8]) {
        Task {
            do throws(GRPCStatus) { call.reply(try await body()) } catch { call.finish(error) }
        }
    }

    /// Runs a request to the replica, and converts its error to a gRPC status.
    func mappingErrors<T: Sendable>(
        _ body: @Sendable () async throws(ProposeError) -> T
    ) async throws(GRPCStatus) -> T {
        do throws(ProposeError) { return try await body() } catch { throw EtcdStatus.status(error) }
    }

    /// Waits until this member has applied every change that was committed before the call.
    func readBarrier() async throws(GRPCStatus) {
        try await mappingErrors { () async throws(ProposeError) in try await replica.barrier() }
    }

    /// A response header. A call that reads or changes keys passes the `revision` at which it did so. Others get the
    /// revision of the view, which is published before any answer; that of `replica.status` lags behind the answers.
    func header(_ revision: Revision? = nil) -> EtcdHeader {
        EtcdHeader(
            cluster: configuration.clusterID, member: replica.configuration.id.rawValue,
            revision: revision ?? replica.view().revision, term: replica.term)
    }

    func replyEmpty(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        call.reply(ProtobufWriter.response(header()))
    }
}
