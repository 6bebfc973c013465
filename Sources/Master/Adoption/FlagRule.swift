// Rules for the flags of kubeadm's manifests. A flag that no rule names is refused, because the operator may rely
// on its effect. No I/O.

enum FlagRule: Hashable {
    /// `tern master` has the flag.
    case carried
    /// `tern master` has the flag, and its value is a file.
    case file
    /// Tern behaves as with this value, and as with no other.
    case fixed(String)
    /// Tern has no gates, so each must say what it does anyway.
    case gates
    /// The value must be this file of kubeadm's `pki` directory.
    case identity(String)
    /// It connects kubeadm's components with each other, or `MasterSettings` reads it.
    case consumed
    /// It tunes a program that no longer runs.
    case dropped

    /// Go reads `True` and `1` in these too.
    static let booleans: String = """
        allow-privileged enable-bootstrap-token-auth service-account-lookup anonymous-auth enable-priority-and-fairness
        service-account-extend-token-expiration allocate-node-cidrs disable-force-detach-on-timeout
        enable-garbage-collector enable-hostpath-provisioner enable-dynamic-provisioning
        audit-log-batch-throttle-enable audit-log-truncate-enabled audit-webhook-batch-throttle-enable
        audit-webhook-truncate-enabled
        """
    /// Go joins the values of these if they are repeated.
    static let lists: String = """
        enable-admission-plugins disable-admission-plugins authorization-mode api-audiences tls-cipher-suites
        oidc-signing-algs controllers feature-gates requestheader-allowed-names requestheader-username-headers
        requestheader-uid-headers requestheader-group-headers requestheader-extra-headers-prefix
        """

    static func names(_ names: String, include name: String) -> Bool {
        names.split(whereSeparator: \.isWhitespace).contains {
            $0.hasSuffix("*") ? name.hasPrefix($0.dropLast()) : $0 == name
        }
    }

    /// A name that ends with `*` stands for all that begin like it. The first match counts.
    private typealias Table = [(rule: FlagRule, names: String)]

    static func rule(_ name: String, of component: KubeadmComponent) -> FlagRule? {
        let own: Table =
            switch component {
            case .etcd: etcd
            case .apiServer: apiServer
            case .controllerManager: controllerManager + client
            case .scheduler: [(.file, "config")] + client
            }
        return (own + common).first { names($0.names, include: name) }?.rule
    }

    private static let common: Table = [
        (.dropped, "v vmodule logging-format log-* profiling contention-profiling"), (.gates, "feature-gates"),
        (.fixed("external"), "cloud-provider"), (.fixed("true"), "enable-garbage-collector")
    ]

    private static let etcd: Table = [
        (.identity("etcd/ca.crt"), "trusted-ca-file peer-trusted-ca-file"),
        (
            .consumed,
            """
            name data-dir listen-client-urls listen-peer-urls advertise-client-urls initial-* cert-file key-file
            client-cert-auth peer-cert-file peer-key-file peer-client-cert-auth snapshot-count listen-metrics-urls
            feature-gates experimental-* watch-progress-notify-interval heartbeat-interval election-timeout
            """
        ),
        (
            .dropped,
            """
            quota-backend-bytes auto-compaction-* max-* metrics logger
            cipher-suites tls-min-version auto-tls peer-auto-tls
            """
        )
    ]

    private static let apiServer: Table = [
        (.identity("ca.crt"), "client-ca-file kubelet-certificate-authority"),
        (.identity("front-proxy-ca.crt"), "requestheader-client-ca-file"),
        (.identity("sa.key"), "service-account-signing-key-file"),
        (.identity("apiserver.crt"), "tls-cert-file"),
        (.fixed("true"), "allow-privileged enable-bootstrap-token-auth service-account-lookup"),
        (.fixed("/registry"), "etcd-prefix"), (.fixed("etcd3"), "storage-backend"),
        (.fixed("lease"), "endpoint-reconciler-type"),
        (
            .consumed,
            """
            advertise-address etcd-servers etcd-cafile etcd-certfile etcd-keyfile kubelet-client-certificate
            kubelet-client-key kubelet-preferred-address-types proxy-client-cert-file proxy-client-key-file
            tls-private-key-file encryption-provider-config encryption-provider-config-automatic-reload
            enable-aggregator-routing audit-log-path service-account-key-file tls-min-version tls-cipher-suites
            """
        ),
        (
            .file,
            """
            admission-control-config-file audit-policy-file audit-webhook-config-file authentication-config
            authorization-config authorization-webhook-config-file oidc-ca-file
            """
        ),
        (
            .carried,
            """
            secure-port bind-address service-cluster-ip-range service-node-port-range event-ttl anonymous-auth
            default-not-ready-toleration-seconds default-unreachable-toleration-seconds enable-admission-plugins
            disable-admission-plugins authorization-mode authorization-webhook-* oidc-* requestheader-* audit-*
            enable-priority-and-fairness max-requests-inflight max-mutating-requests-inflight api-audiences
            service-account-issuer service-account-jwks-uri service-account-extend-token-expiration
            service-account-max-token-expiration
            """
        ),
        (
            .dropped,
            """
            watch-cache* etcd-compaction-interval request-timeout min-request-timeout goaway-chance shutdown-*
            delete-collection-workers http2-max-streams-per-connection apiserver-count default-watch-cache-size
            """
        )
    ]

    private static let controllerManager: Table = [
        (.identity("ca.crt"), "client-ca-file root-ca-file cluster-signing-cert-file"),
        (.identity("ca.key"), "cluster-signing-key-file"),
        (.identity("front-proxy-ca.crt"), "requestheader-client-ca-file"),
        (.identity("sa.key"), "service-account-private-key-file"),
        (
            .consumed,
            """
            controllers allocate-node-cidrs cluster-name service-cluster-ip-range use-service-account-credentials
            configure-cloud-routes enable-hostpath-provisioner
            """
        ),
        (.fixed("true"), "enable-dynamic-provisioning"),
        (
            .carried,
            """
            cluster-cidr node-cidr-mask-size* terminated-pod-gc-threshold cluster-signing-duration node-monitor-period
            node-monitor-grace-period node-startup-grace-period node-eviction-rate secondary-node-eviction-rate
            unhealthy-zone-threshold large-cluster-size-threshold horizontal-pod-autoscaler-*
            disable-force-detach-on-timeout legacy-service-account-token-clean-up-period
            """
        ),
        (.dropped, "concurrent-* flex-volume-plugin-dir")
    ]

    /// The flags that the controller manager and the scheduler share.
    private static let client: Table = [
        (.consumed, "bind-address leader-elect kubeconfig authentication-kubeconfig authorization-kubeconfig"),
        (.dropped, "leader-elect-* kube-api-* tls-min-version tls-cipher-suites")
    ]
}
