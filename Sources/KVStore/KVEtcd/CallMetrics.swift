// Counts calls by method and result, under the names that gRPC's Prometheus libraries use. A call costs one atomic
// addition at its start and one at its end; durations are measured only on request.
import KVReplica
import NetGRPC
import NetHTTP
import Synchronization

/// The counts of one method.
private final class MethodCounters: Sendable {
    let labels: [String]
    let started = Atomic<UInt64>(0)
    /// The finished calls, indexed by gRPC status code.
    private let handledByCode: [Counter]
    /// The histogram that all methods share; nil if durations are not measured.
    let durations: MetricFamily?
    /// Counts a call's outcome. The closure is created once, so that calls allocate nothing.
    let recordOutcome: @Sendable (GRPCCode) -> Void

    /// A box for an `Atomic`, which cannot be an array element itself.
    final class Counter: Sendable { let count = Atomic<UInt64>(0) }

    init(labels: [String], durations: MetricFamily?) {
        self.labels = labels
        self.durations = durations
        let handledByCode = CallMetrics.codeNames.map { _ in Counter() }
        self.handledByCode = handledByCode
        recordOutcome = { code in
            guard handledByCode.indices.contains(code.rawValue) else { return }
            handledByCode[code.rawValue].count.wrappingAdd(1, ordering: .relaxed)
        }
    }

    func handledCount(code: Int) -> Double { Double(handledByCode[code].count.load(ordering: .relaxed)) }
}

/// The `grpc_server_*` metrics of `EtcdService`.
final class CallMetrics: Sendable {
    /// The names of the gRPC status codes, indexed by their number.
    static let codeNames = [
        "OK", "Canceled", "Unknown", "InvalidArgument", "DeadlineExceeded", "NotFound", "AlreadyExists",
        "PermissionDenied", "ResourceExhausted", "FailedPrecondition", "Aborted", "OutOfRange", "Unimplemented",
        "Internal", "Unavailable", "DataLoss", "Unauthenticated"
    ]
    private static let bucketSeconds = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10]
    private static let labels = ["grpc_method", "grpc_service", "grpc_type"]
    /// The counted calls, grouped by service and `grpc_type` label. `methods` has names separated by spaces.
    private static let methods: [(service: String, type: String, methods: String)] = [
        ("etcdserverpb.KV", "unary", "Range Put DeleteRange Txn Compact"),
        ("etcdserverpb.KV", "server_stream", "RangeStream"),
        ("etcdserverpb.Watch", "bidi_stream", "Watch"),
        ("etcdserverpb.Lease", "unary", "LeaseGrant LeaseRevoke LeaseTimeToLive LeaseLeases"),
        ("etcdserverpb.Lease", "bidi_stream", "LeaseKeepAlive"),
        ("etcdserverpb.Cluster", "unary", "MemberAdd MemberRemove MemberUpdate MemberList MemberPromote"),
        ("etcdserverpb.Maintenance", "unary", "Alarm Status Defragment Hash HashKV MoveLeader Downgrade"),
        ("etcdserverpb.Maintenance", "server_stream", "Snapshot"),
        ("v3lockpb.Lock", "unary", "Lock Unlock"),
        ("v3electionpb.Election", "unary", "Campaign Proclaim Leader Resign"),
        ("v3electionpb.Election", "server_stream", "Observe"),
        ("grpc.health.v1.Health", "unary", "Check"),
        ("grpc.health.v1.Health", "server_stream", "Watch")
    ]
    /// The counters of each method, by its path (`/service/method`).
    private let countersByPath: [String: MethodCounters]

    /// With `measuresDurations`, durations are measured too.
    init(_ registry: MetricsRegistry, measuresDurations: Bool) {
        let durations =
            measuresDurations
            ? registry.histogram(
                "grpc_server_handling_seconds", help: "How long calls took.", labels: Self.labels,
                buckets: Self.bucketSeconds) : nil
        var table: [String: MethodCounters] = [:]
        for group in Self.methods {
            for method in group.methods.split(separator: " ").map(String.init) {
                table["/\(group.service)/\(method)"] = MethodCounters(
                    labels: [method, group.service, group.type], durations: durations)
            }
        }
        let countersByPath = table
        self.countersByPath = countersByPath
        let ranges = registry.counter("etcd_mvcc_range_total", help: "Ranges that this member's clients requested.")
        let rangeCounters = ["Range", "RangeStream"].compactMap { table["/etcdserverpb.KV/\($0)"] }
        registry.onCollect {
            ranges.set(rangeCounters.reduce(0) { $0 + Double($1.started.load(ordering: .relaxed)) })
        }
        let started = registry.counter("grpc_server_started_total", help: "Calls that began.", labels: Self.labels)
        let handled = registry.counter(
            "grpc_server_handled_total", help: "Calls that ended, by code.", labels: ["grpc_code"] + Self.labels)
        registry.onCollect {
            for counters in countersByPath.values {
                started.set(Double(counters.started.load(ordering: .relaxed)), counters.labels)
                for (number, code) in Self.codeNames.enumerated() {
                    handled.set(counters.handledCount(code: number), [code] + counters.labels)
                }
            }
        }
    }

    /// Counts a call and its outcome. Call it when the request's headers have arrived.
    func track(_ call: GRPCServerCall) {
        guard let counters = countersByPath[call.path] else { return }
        counters.started.wrappingAdd(1, ordering: .relaxed)
        guard let durations = counters.durations else { return call.onOutcome(counters.recordOutcome) }
        let startTime = ContinuousClock.now
        call.onOutcome { code in
            counters.recordOutcome(code)
            durations.observe((ContinuousClock.now - startTime) / .seconds(1), counters.labels)
        }
    }
}
