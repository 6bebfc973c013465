// The fields of a KubeletConfiguration (`kubelet.config.k8s.io/v1beta1` of Kubernetes 1.36): the type of each, and the
// flag of `tern worker` that does the same. `KubeletFile` translates a file with this table. No I/O.
import API

enum KubeletFields {
    /// The type of a field's value. The raw value describes it in error messages.
    enum ValueType: String, Sendable {
        case text = "a text"
        case number = "a whole number"
        case fraction = "a number"
        case bool = "true or false"
        case list = "a list"
        case map = "an object"

        func accepts(_ value: JSON) -> Bool {
            switch (self, value) {
            // Accept numbers as text, because YAML parses a quantity such as 1000 as a number.
            case (.text, .string), (.text, .int), (.text, .double), (.bool, .bool), (.list, .array), (.map, .object):
                true
            case (.number, let value): value.int != nil
            case (.fraction, let value): value.double != nil
            default: false
            }
        }
    }

    /// How Tern treats a field.
    enum Handling: Sendable {
        /// The field is translated to this flag.
        case flag(String)
        /// The behaviour is fixed, and matches one of these values. Any other value is reported as having no effect.
        case fixed([JSON])
        /// Tern does not support the field.
        case unsupported
    }

    struct Field: Sendable {
        var type: ValueType
        var handling: Handling
    }

    /// All known fields, by their dotted path in the file.
    static let all: [String: Field] = {
        var all: [String: Field] = [:]
        for (type, names) in flagFields {
            for (field, flag) in names { all[field] = Field(type: type, handling: .flag(flag)) }
        }
        for (field, type, values) in fixedFields { all[field] = Field(type: type, handling: .fixed(values)) }
        for (type, names) in unsupportedFields {
            for field in names.split(whereSeparator: \.isWhitespace) {
                all[String(field)] = Field(type: type, handling: .unsupported)
            }
        }
        return all
    }()

    /// Whether a value equals Kubernetes' zero value for an absent field: null, false, zero, empty, or a collection of
    /// such values.
    static func isUnset(_ value: JSON) -> Bool {
        switch value {
        case .null, .bool(false), .int(0), .string(""), .string("0"), .string("0s"): true
        case .array(let values): values.allSatisfy(isUnset)
        case .object(let object): object.members.allSatisfy { isUnset($0.value) }
        default: false
        }
    }

    /// The fields that have a flag, grouped by type: each field's path and the flag's name.
    private static let flagFields: [(ValueType, [String: String])] = [
        (
            .text,
            [
                "staticPodPath": "pod-manifest-path", "staticPodURL": "manifest-url",
                "tlsMinVersion": "tls-min-version",
                "clusterDomain": "cluster-domain", "cpuManagerPolicy": "cpu-manager-policy",
                "memoryManagerPolicy": "memory-manager-policy", "topologyManagerPolicy": "topology-manager-policy",
                "topologyManagerScope": "topology-manager-scope", "resolvConf": "resolv-conf",
                "memorySwap.swapBehavior": "memory-swap-behavior", "containerLogMaxSize": "container-log-max-size",
                "reservedSystemCPUs": "reserved-cpus", "providerID": "provider-id",
                "shutdownGracePeriod": "shutdown-grace-period",
                "shutdownGracePeriodCriticalPods": "shutdown-grace-period-critical-pods",
                "containerRuntimeEndpoint": "container-runtime-endpoint", "cgroupDriver": "cgroup-driver",
                "imageMaximumGCAge": "image-maximum-gc-age",
                "crashLoopBackOff.maxContainerRestartPeriod": "max-container-restart-period"
            ]
        ),
        (
            .number,
            [
                "maxPods": "max-pods", "podPidsLimit": "pod-max-pids",
                "maxParallelImagePulls": "max-parallel-image-pulls",
                "imageGCHighThresholdPercent": "image-gc-high-threshold",
                "imageGCLowThresholdPercent": "image-gc-low-threshold",
                "containerLogMaxFiles": "container-log-max-files",
                "nodeLeaseDurationSeconds": "node-lease-duration-seconds"
            ]
        ),
        (
            .bool,
            [
                "rotateCertificates": "rotate-certificates", "failSwapOn": "fail-swap-on",
                "seccompDefault": "seccomp-default", "singleProcessOOMKill": "single-process-oom-kill",
                "protectKernelDefaults": "protect-kernel-defaults",
                "serializeImagePulls": "max-parallel-image-pulls"
            ]
        ),
        (
            .list,
            [
                "tlsCipherSuites": "tls-cipher-suites", "clusterDNS": "cluster-dns",
                "allowedUnsafeSysctls": "allowed-unsafe-sysctls", "registerWithTaints": "register-with-taints",
                "reservedMemory": "reserved-memory"
            ]
        ),
        (
            .map,
            ["systemReserved": "system-reserved", "kubeReserved": "kube-reserved", "evictionHard": "eviction-hard"]
        )
    ]

    /// The fields whose behaviour is fixed: path, type, and the values that describe that behaviour.
    private static let fixedFields: [(String, ValueType, [JSON])] = [
        ("enableServer", .bool, [true]), ("address", .text, ["0.0.0.0", "::"]), ("port", .number, [10250]),
        ("podLogsDir", .text, ["/var/log/pods", "/var/log/pods/"]), ("serverTLSBootstrap", .bool, [true, false]),
        ("authentication.webhook.enabled", .bool, [true]), ("authentication.anonymous.enabled", .bool, [false]),
        ("authorization.mode", .text, ["Webhook"]), ("enableDebuggingHandlers", .bool, [true]),
        ("healthzPort", .number, [10248]), ("healthzBindAddress", .text, ["127.0.0.1"]),
        ("oomScoreAdj", .number, [-999]), ("streamingConnectionIdleTimeout", .text, ["4h", "4h0m0s"]),
        ("nodeStatusUpdateFrequency", .text, ["10s"]), ("nodeStatusReportFrequency", .text, ["5m", "5m0s"]),
        ("cgroupRoot", .text, ["/"]), ("cgroupsPerQOS", .bool, [true]), ("cpuCFSQuota", .bool, [true]),
        ("cpuCFSQuotaPeriod", .text, ["100ms"]), ("nodeStatusMaxImages", .number, [50]),
        ("evictionPressureTransitionPeriod", .text, ["5m", "5m0s"]),
        ("enableControllerAttachDetach", .bool, [true]), ("makeIPTablesUtilChains", .bool, [true, false]),
        ("containerLogMonitorInterval", .text, ["10s"]),
        ("configMapAndSecretChangeDetectionStrategy", .text, ["Watch"]), ("enforceNodeAllocatable", .list, [["pods"]]),
        ("enableSystemLogHandler", .bool, [true]), ("registerNode", .bool, [true]),
        ("localStorageCapacityIsolation", .bool, [true]),
        ("imagePullCredentialsVerificationPolicy", .text, ["NeverVerifyPreloadedImages"]),
        ("logging.format", .text, ["text"])
    ]

    /// The unsupported fields, grouped by type. Their paths are separated by spaces.
    private static let unsupportedFields: [(ValueType, String)] = [
        (
            .text,
            """
            syncFrequency fileCheckFrequency httpCheckFrequency tlsCertFile tlsPrivateKeyFile \
            authentication.x509.clientCAFile authentication.webhook.cacheTTL \
            authorization.webhook.cacheAuthorizedTTL authorization.webhook.cacheUnauthorizedTTL \
            imageMinimumGCAge volumeStatsAggPeriod kubeletCgroups systemCgroups \
            cpuManagerReconcilePeriod runtimeRequestTimeout hairpinMode podCIDR contentType systemReservedCgroup \
            kubeReservedCgroup showHiddenMetricsForVersion volumePluginDir \
            tracing.endpoint imageServiceEndpoint logging.flushFrequency
            """
        ),
        (
            .number,
            """
            readOnlyPort registryPullQPS registryBurst eventRecordQPS eventBurst maxOpenFiles kubeAPIQPS kubeAPIBurst \
            evictionMaxPodGracePeriod podsPerCore iptablesMasqueradeBit iptablesDropBit containerLogMaxWorkers \
            tracing.samplingRatePerMillion userNamespaces.idsPerPod logging.verbosity
            """
        ),
        (.fraction, "memoryThrottlingFactor"),
        (
            .bool,
            """
            enableContentionProfiling runOnce mergeDefaultEvictionSettings kernelMemcgNotification \
            enableSystemLogQuery enableProfilingHandler enableDebugFlagsHandler failCgroupV1
            """
        ),
        (.list, "shutdownGracePeriodByPodPriority preloadedImagesVerificationAllowlist logging.vmodule"),
        (
            .map,
            """
            staticPodURLHeader cpuManagerPolicyOptions topologyManagerPolicyOptions qosReserved evictionSoft \
            evictionSoftGracePeriod evictionMinimumReclaim featureGates logging.options
            """
        )
    ]
}
