// The flags of kube-apiserver, kube-controller-manager and kube-scheduler that `tern master` does not have.
// Tern refuses each and names an alternative, because the operator may rely on its effect.

package enum KubernetesFlags {
    /// One line for each such flag among the arguments of `tern master`.
    package static func advice(for arguments: [String]) -> [String] {
        zip([""] + arguments, arguments).compactMap { previous, argument in
            let flag: Substring = argument.prefix { $0 != "=" }
            // The value of `--worker-options` has flags of another command.
            guard previous != "--worker-options", flag.hasPrefix("--") || flag == "-v" else { return nil }
            let name: Substring = flag.drop { $0 == "-" }
            let group = groups.first {
                $0.names.contains { $0.hasSuffix("*") ? name.hasPrefix($0.dropLast()) : $0 == name }
            }
            return group.map { "Tern has no \(flag). \($0.advice)" }
        }
    }

    /// A name that ends with `*` stands for all that begin like it.
    package static let groups: [(advice: String, names: [String])] = [
        (
            "Leave it out: the store is built in, and --initial-cluster names its members.",
            ["etcd-*", "storage-*", "watch-cache*", "lease-reuse-duration-seconds", "peer-*"]
        ),
        (
            "Leave it out: controllers and scheduler run on the store's leader.",
            ["leader-*", "coordinated-leadership-*", "enable-leader-migration"]
        ),
        (
            "Leave it out: controllers and scheduler run inside the API server's process.",
            [
                "kubeconfig", "master", "kube-api-*", "authentication-kubeconfig", "authentication-skip-lookup",
                "authentication-tolerate-lookup-failure", "authorization-kubeconfig",
                "authorization-always-allow-paths", "use-service-account-credentials"
            ]
        ),
        (
            "Leave it out: Tern makes its own certificates and keys, in --pki-dir.",
            [
                "cert-dir", "root-ca-file", "cluster-signing-cert-file", "cluster-signing-key-file",
                "cluster-signing-kube*", "cluster-signing-legacy-*", "kubelet-certificate-authority",
                "kubelet-client-*", "proxy-client-*", "service-account-private-key-file", "service-account-signing-*"
            ]
        ),
        (
            "Leave it out: this part of the controllers' pace is fixed.",
            [
                "concurrent-*", "mirroring-*", "attach-detach-reconcile-sync-period",
                "disable-attach-detach-reconcile-sync", "controller-start-interval", "delete-collection-workers",
                "endpoint-updates-batch-period", "endpointslice-updates-batch-period", "max-endpoints-per-slice",
                "min-resync-period", "namespace-sync-period", "pvclaimbinder-sync-period", "resource-quota-sync-period",
                "pod-max-in-unschedulable-pods-duration"
            ]
        ),
        (
            "Leave it out: the features and API versions are fixed. See docs/reference/kubernetes.md.",
            [
                "feature-gates", "runtime-config*", "emulated-version", "emulation-forward-compatible",
                "min-compatibility-version"
            ]
        ),
        (
            "Leave it out: Tern always does this.",
            [
                "enable-aggregator-routing", "enable-bootstrap-token-auth", "enable-dynamic-provisioning",
                "service-account-lookup"
            ]
        ),
        (
            "Leave it out: privileged pods are allowed. Pod Security forbids them: see docs/operate/access.md.",
            ["allow-privileged"]
        ),
        (
            "Leave it out: masters use a node's InternalIP, else its ExternalIP, else its host name.",
            ["kubelet-preferred-address-types"]
        ),
        (
            "Leave it out: the limits of requests and connections are fixed. See docs/reference/limits.md.",
            [
                "request-timeout", "min-request-timeout", "kubelet-timeout",
                "http2-max-streams-per-connection", "disable-http2-serving", "max-connection-bytes-per-sec", "permit-*",
                "livez-grace-period", "aggregator-reject-forwarding-redirect"
            ]
        ),
        (
            "Leave it out: masters serve no profiles and no log files. Use perf and journalctl on the machine.",
            ["profiling", "contention-profiling", "debug-socket-path", "enable-logs-handler"]
        ),
        (
            "Use --log-level. The format of the log is fixed.",
            ["v", "vmodule", "logging-format", "log-flush-frequency", "log-json-*", "log-text-*"]
        ),
        (
            "Drop unwanted metrics in Prometheus instead.",
            ["allow-metric-labels*", "disabled-metrics", "show-hidden-metrics-for-version"]
        ),
        (
            "Use service accounts, client certificates, OpenID Connect or a front proxy: see docs/operate/access.md.",
            ["token-auth-file", "authentication-token-webhook-*"]
        ),
        ("Use RBAC or an authorization webhook: see docs/operate/access.md.", ["authorization-policy-file"]),
        ("Use --enable-admission-plugins.", ["admission-control"]),
        ("Use --tracing-endpoint and --tracing-sampling-ratio.", ["tracing-config-file"]),
        (
            "Leave it out. To switch that controller off, use --controllers.",
            ["allocate-node-cidrs", "cidr-allocator-type", "enable-garbage-collector"]
        ),
        (
            "Give it to the cloud's own controller manager.",
            ["cloud-config", "cluster-name", "configure-cloud-routes", "route-reconciliation-period"]
        ),
        (
            "Use the default StorageClass or a CSI driver: see docs/operate/storage.md.",
            ["pv-recycler-*", "flex-volume-plugin-dir", "external-cloud-volume-plugin", "enable-hostpath-provisioner"]
        ),
        ("Leave it out: masters reach pods through their nodes.", ["egress-selector-config-file"]),
        (
            "Leave it out: each node serves the Service 'kubernetes' itself.",
            ["endpoint-reconciler-type", "kubernetes-service-node-port"]
        ),
        ("Use --service-account-jwks-uri for the address of the token keys.", ["external-hostname"]),
        (
            "Set these headers in a proxy in front of the API.",
            ["cors-allowed-origins", "strict-transport-security-directives"]
        ),
        ("Compress the rotated files with another program.", ["audit-log-compress"]),
        ("Write the file yourself, and pass it with --scheduler-config.", ["write-config-to"])
    ]
}
