// The table of etcd's flags from 3.4 to 3.6, and how `tern kv` treats each one.

extension EtcdFlags {
    /// The handling of one flag.
    struct Kind: Sendable {
        enum Effect: Sendable {
            /// Passed on to `tern kv` under the same name.
            case forwarded
            /// A switch that is on by default. If it is turned off, it is passed on as `--no-NAME`.
            case forwardedWhenOff
            /// The flag has no effect: it tunes something that does not exist here, or asks for less strictness. Safe
            /// to ignore.
            case ignored
            /// Only etcd's default is accepted, which is also the behaviour here. Other values are refused: not
            /// supported, and unsafe to ignore.
            case defaultOnly(values: [String], reason: String)
            /// Refused: not supported, and unsafe to ignore.
            case refused(String)
        }
        /// Whether the flag is Boolean, and so does not consume the next argument as its value.
        var isSwitch: Bool
        var effect: Effect
    }

    /// Looks up a flag by its name without dashes; nil if etcd has no such flag.
    static func kind(_ name: String) -> Kind? { known[name] }

    private static let known: [String: Kind] = {
        var known: [String: Kind] = [:]
        for name in words(forwarded) { known[name] = Kind(isSwitch: false, effect: .forwarded) }
        for name in words(forwardedSwitches) { known[name] = Kind(isSwitch: true, effect: .forwarded) }
        for name in words(onByDefault) { known[name] = Kind(isSwitch: true, effect: .forwardedWhenOff) }
        for name in words(ignored) { known[name] = Kind(isSwitch: false, effect: .ignored) }
        for name in words(ignoredSwitches) { known[name] = Kind(isSwitch: true, effect: .ignored) }
        for (name, accepted, reason) in defaultOnlyFlags {
            known[name] = Kind(isSwitch: false, effect: .defaultOnly(values: accepted, reason: reason))
        }
        for (name, reason) in refused { known[name] = Kind(isSwitch: false, effect: .refused(reason)) }
        for (name, reason) in refusedSwitches { known[name] = Kind(isSwitch: true, effect: .refused(reason)) }
        return known
    }()

    private static func words(_ text: String) -> [String] {
        text.split(whereSeparator: \.isWhitespace).map(String.init)
    }

    private static let forwarded = """
        name data-dir listen-client-urls advertise-client-urls listen-peer-urls initial-advertise-peer-urls
        initial-cluster initial-cluster-state initial-cluster-token initial-witness listen-metrics-urls metrics
        cert-file key-file trusted-ca-file peer-cert-file peer-key-file peer-trusted-ca-file
        peer-cert-allowed-cn peer-cert-allowed-hostname
        quota-backend-bytes disk-free-bytes-min auto-compaction-retention auto-compaction-mode log-level
        max-txn-ops max-request-bytes max-concurrent-streams tls-min-version tls-max-version cipher-suites
        heartbeat-interval election-timeout auth-token-ttl
        """
    private static let forwardedSwitches = "client-cert-auth peer-client-cert-auth insecure-clients"
    private static let onByDefault = "enable-grpc-gateway"

    private static let ignored = """
        snapshot-count max-snapshots max-wals cors
        backend-bbolt-freelist-type backend-batch-interval backend-batch-limit
        max-learners grpc-keepalive-min-time grpc-keepalive-interval grpc-keepalive-timeout
        raft-read-timeout raft-write-timeout self-signed-cert-validity
        logger log-outputs log-format log-rotation-config-json log-package-levels
        bcrypt-cost v2-deprecation feature-gates
        corrupt-check-time compact-hash-check-time compaction-batch-limit compaction-sleep-interval
        watch-progress-notify-interval warning-apply-duration warning-unary-request-duration
        bootstrap-defrag-threshold-megabytes snapshot-catchup-entries downgrade-check-time
        distributed-tracing-address distributed-tracing-service-name distributed-tracing-instance-id
        distributed-tracing-sampling-rate
        experimental-corrupt-check-time experimental-compact-hash-check-time experimental-compaction-batch-limit
        experimental-compaction-sleep-interval experimental-watch-progress-notify-interval
        experimental-warning-apply-duration experimental-warning-unary-request-duration
        experimental-bootstrap-defrag-threshold-megabytes experimental-snapshot-catchup-entries
        experimental-downgrade-check-time experimental-max-learners experimental-enable-v2v3
        experimental-backend-bbolt-freelist-type experimental-distributed-tracing-address
        experimental-distributed-tracing-service-name experimental-distributed-tracing-instance-id
        experimental-distributed-tracing-sampling-rate
        """

    private static let ignoredSwitches = """
        initial-election-tick-advance strict-reconfig-check pre-vote enable-v2 enable-pprof debug
        socket-reuse-port socket-reuse-address enable-log-rotation unsafe-no-fsync memory-mlock
        initial-corrupt-check compact-hash-check enable-lease-checkpoint enable-lease-checkpoint-persist
        stop-grpc-service-on-defrag enable-distributed-tracing
        experimental-initial-corrupt-check experimental-compact-hash-check-enabled
        experimental-enable-lease-checkpoint experimental-enable-lease-checkpoint-persist
        experimental-txn-mode-write-with-shared-buffer experimental-memory-mlock
        experimental-stop-grpc-service-on-defrag experimental-enable-distributed-tracing
        experimental-peer-skip-client-san-verification peer-skip-client-san-verification
        """

    private static let defaultOnlyFlags: [(name: String, accepted: [String], reason: String)] = [
        ("host-whitelist", ["*"], "requests are accepted for any host name"),
        ("auth-token", ["simple"], "members sign tokens with a secret of the cluster; JWT is not supported")
    ]

    private static let refused: [String: String] = [
        "config-file": "a file of settings is not read; give flags or variables",
        "wal-dir": "the log is kept in --data-dir",
        "discovery": noDiscovery, "discovery-srv": noDiscovery, "discovery-srv-name": noDiscovery,
        "discovery-endpoints": noDiscovery, "discovery-token": noDiscovery,
        "client-crl-file": noRevocation, "peer-crl-file": noRevocation,
        "client-cert-allowed-hostname": noHostnameFilter,
        "client-cert-file": oneCertificate, "client-key-file": oneCertificate,
        "peer-client-cert-file": oneCertificate, "peer-client-key-file": oneCertificate,
        "listen-client-http-urls": "gRPC and HTTP/1.1 share --listen-client-urls"
    ]

    private static let refusedSwitches: [String: String] = [
        "auto-tls": noAutoTLS, "peer-auto-tls": noAutoTLS,
        "force-new-cluster": "after a loss of quorum use 'tern member recover'"
    ]

    private static let noDiscovery = "members are not discovered; name them in --initial-cluster"
    private static let noRevocation = "lists of revoked certificates are not read"
    private static let noHostnameFilter = "every certificate of the authority is accepted; use a separate authority"
    private static let noAutoTLS = "certificates are not made here; give files"
    private static let oneCertificate = "the server's certificate is shown to other members too"
}
