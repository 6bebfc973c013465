// The defaults that upstream sets on every write, both constants and those that depend on other fields. Runs after
// decoding and again after admission, and never changes a value that is set. The API server itself allocates values
// such as cluster IPs and node ports. The helpers on `JSON` (`setDefault`, `ifPresent`, ...) are at the end of the
// file.

extension SchemaTable {
    /// Sets what upstream's defaulting sets for this kind.
    package func applyDefaults(_ object: inout JSON, as kind: GroupVersionKind) {
        applyChosenDefaults(&object, as: kind)
        object = withZeroFields(object, as: kind, keepsEmptyLists: true)
    }

    /// Like `applyDefaults`, without the empty fields that upstream always serializes.
    package func applyChosenDefaults(_ object: inout JSON, as kind: GroupVersionKind) {
        Defaults.apply(to: &object, kind)
    }
}

/// Defaulting of whole objects by kind.
enum Defaults {
    static func apply(to object: inout JSON, _ kind: GroupVersionKind) {
        switch (kind.group, kind.kind) {
        case ("", _): defaultCoreKind(&object, kind.kind)
        case ("apps", _): defaultAppsKind(&object, kind.kind)
        case ("batch", _): defaultBatchKind(&object, kind.kind)
        case ("discovery.k8s.io", "EndpointSlice"):
            object.forEachElement("ports") { port in
                port.setDefault("name", "", keepEmpty: true)
                port.setDefault("protocol", "TCP", keepEmpty: true)
            }
        case ("rbac.authorization.k8s.io", "RoleBinding"), ("rbac.authorization.k8s.io", "ClusterRoleBinding"):
            defaultRoleBinding(&object)
        case ("scheduling.k8s.io", "PriorityClass"):
            object.setDefault("preemptionPolicy", "PreemptLowerPriority", keepEmpty: true)
        case ("authentication.k8s.io", "TokenRequest"):
            object.ifPresent("spec") { $0.setDefault("expirationSeconds", 3600) }
        case ("apiextensions.k8s.io", "CustomResourceDefinition"): defaultCRD(&object)
        case ("apiregistration.k8s.io", "APIService"):
            object.ifPresent("spec") { $0.ifPresent("service") { $0.setDefault("port", 443) } }
        case ("autoscaling", "HorizontalPodAutoscaler"): AutoscalerDefaults.apply(to: &object, kind.version)
        case ("networking.k8s.io", "NetworkPolicy"): defaultNetworkPolicy(&object)
        case ("admissionregistration.k8s.io", _): AdmissionDefaults.apply(to: &object, kind.kind)
        default: PlatformDefaults.apply(to: &object, kind)
        }
    }

    private static func defaultCoreKind(_ object: inout JSON, _ kind: String) {
        switch kind {
        case "Pod":
            PodDefaults.removeObsoleteAnnotations(&object)
            object.withObject("spec") { defaultPodSpec(&$0) }
            object.ifPresent("status") { PodDefaults.syncPodIPs(&$0) }
        case "PodTemplate": object.withObject("template") { defaultPodTemplate(&$0) }
        case "Service": defaultService(&object)
        case "Endpoints":
            object.forEachElement("subsets") { $0.forEachElement("ports") { $0.setDefault("protocol", "TCP") } }
        case "Secret": defaultSecret(&object)
        case "Namespace": defaultNamespace(&object)
        case "Node": defaultNode(&object)
        case "ReplicationController": defaultReplicationController(&object)
        case "PersistentVolume":
            object.withObject("status") { $0.setDefault("phase", "Pending") }
            object.ifPresent("spec") { spec in
                PodDefaults.defaultVolumeSources(&spec)
                spec.setDefault("persistentVolumeReclaimPolicy", "Retain")
                spec.setDefault("volumeMode", "Filesystem", keepEmpty: true)
            }
        case "PersistentVolumeClaim":
            object.withObject("status") { $0.setDefault("phase", "Pending") }
            object.ifPresent("spec") { $0.setDefault("volumeMode", "Filesystem", keepEmpty: true) }
        case "LimitRange": object.ifPresent("spec") { $0.forEachElement("limits") { defaultLimitRangeItem(&$0) } }
        default: break
        }
    }

    /// Defaults a Secret's type and merges `stringData` into `data`. `stringData` itself is never stored.
    private static func defaultSecret(_ object: inout JSON) {
        object.setDefault("type", "Opaque")
        let stringData = object["stringData"]?.object?.members ?? []
        object["stringData"] = nil
        if stringData.isEmpty { return }
        var data = MemberTable(object["data"]?.object ?? [:])
        for member in stringData { data[member.key] = .string(Base64.encode((member.value.string ?? "").utf8)) }
        object["data"] = .object(data.object)
    }

    private static func defaultNamespace(_ object: inout JSON) {
        object.withObject("status") { $0.setDefault("phase", "Active") }
        let name = object.name
        if !name.isEmpty {
            object.withObject("metadata") {
                $0.withObject("labels") { $0.setDefault("kubernetes.io/metadata.name", .string(name)) }
            }
        }
    }

    private static func defaultNode(_ object: inout JSON) {
        // If `podCIDR` and the first of `podCIDRs` differ, the older field wins.
        let first: JSON? = object["spec", "podCIDRs"]?.elements.first
        if let range = object["spec", "podCIDR"], range != "" {
            if first != range { object["spec", "podCIDRs"] = [range] }
        } else if let first {
            object["spec", "podCIDR"] = first
        }
        guard let capacity = object["status", "capacity"], object["status", "allocatable"] == nil else { return }
        object["status", "allocatable"] = capacity
    }

    private static func defaultLimitRangeItem(_ limit: inout JSON) {
        guard limit["type"] == "Container" else { return }
        copyMissingAmounts(&limit, "default", from: "max")
        copyMissingAmounts(&limit, "defaultRequest", from: "default")
        copyMissingAmounts(&limit, "defaultRequest", from: "min")
    }

    /// Copies the amounts of the resource list `source` into the list `name`, where that has none for the resource.
    private static func copyMissingAmounts(_ limit: inout JSON, _ name: String, from source: String) {
        guard let amounts = limit[source]?.object, !amounts.isEmpty else { return }
        var filled = MemberTable(limit[name]?.object ?? [:])
        for amount in amounts where filled[amount.key] == nil { filled[amount.key] = amount.value }
        limit[name] = .object(filled.object)
    }

    private static func defaultService(_ object: inout JSON) {
        object.withObject("spec") { spec in
            spec.setDefault("sessionAffinity", "None")
            if spec["sessionAffinity"] == "None" { spec["sessionAffinityConfig"] = nil }
            if spec["sessionAffinity"] == "ClientIP" {
                spec.withObject("sessionAffinityConfig") {
                    $0.withObject("clientIP") { $0.setDefault("timeoutSeconds", 10_800) }
                }
            }
            spec.setDefault("type", "ClusterIP")
            spec.forEachElement("ports") { port in
                port.setDefault("protocol", "TCP")
                let target = port["targetPort"]
                if target == nil || target == 0 || target == "" { port["targetPort"] = port["port"] }
            }
            defaultTrafficPolicies(&spec)
        }
        object.ifPresent("status") {
            $0.ifPresent("loadBalancer") {
                $0.forEachElement("ingress") { entry in
                    if entry["ip"]?.string?.isEmpty == false { entry.setDefault("ipMode", "VIP") }
                }
            }
        }
    }

    private static func defaultTrafficPolicies(_ spec: inout JSON) {
        let type = spec["type"]?.string ?? ""
        let isExternal =
            type == "NodePort" || type == "LoadBalancer"
            || (type == "ClusterIP" && !(spec["externalIPs"]?.elements ?? []).isEmpty)
        if isExternal { spec.setDefault("externalTrafficPolicy", "Cluster") }
        if ["ClusterIP", "NodePort", "LoadBalancer"].contains(type) {
            spec.setDefault("internalTrafficPolicy", "Cluster", keepEmpty: true)
        }
        if type == "LoadBalancer" { spec.setDefault("allocateLoadBalancerNodePorts", true) }
    }

    private static func defaultRoleBinding(_ object: inout JSON) {
        object.withObject("roleRef") { $0.setDefault("apiGroup", "rbac.authorization.k8s.io") }
        object.forEachElement("subjects") { subject in
            if subject["kind"] == "User" || subject["kind"] == "Group" {
                subject.setDefault("apiGroup", "rbac.authorization.k8s.io")
            }
        }
    }

    private static func defaultNetworkPolicy(_ object: inout JSON) {
        object.withObject("spec") { spec in
            for list in ["ingress", "egress"] {
                spec.forEachElement(list) { rule in
                    rule.forEachElement("ports") { $0.setDefault("protocol", "TCP", keepEmpty: true) }
                }
            }
            let hasEgress = !(spec["egress"]?.elements ?? []).isEmpty
            spec.setDefault("policyTypes", hasEgress ? ["Ingress", "Egress"] : ["Ingress"])
        }
    }
}

// Workloads.
extension Defaults {
    private static func defaultReplicationController(_ object: inout JSON) {
        object.withObject("spec") { spec in
            spec.setDefault("replicas", 1)
            spec.ifPresent("template") { defaultPodTemplate(&$0) }
        }
        // The template's labels are the default of both the selector and the object's own labels.
        guard let labels = object["spec", "template", "metadata", "labels"], labels.object?.isEmpty == false else {
            return
        }
        if object["spec", "selector"]?.object?.isEmpty != false { object["spec", "selector"] = labels }
        if object["metadata", "labels"]?.object?.isEmpty != false { object["metadata", "labels"] = labels }
    }

    private static func defaultAppsKind(_ object: inout JSON, _ kind: String) {
        guard kind != "ControllerRevision" else { return }
        // The server counts the templates here. A writer that leaves the annotation out changes it, and so owns it.
        let counter: String = "deprecated.daemonset.template.generation"
        if kind == "DaemonSet", object["metadata", "annotations", counter] == nil {
            object["metadata", "annotations", counter] = "0"
        }
        object.withObject("spec") { spec in
            switch kind {
            case "Deployment": defaultDeployment(&spec)
            case "ReplicaSet": spec.setDefault("replicas", 1)
            case "DaemonSet": defaultDaemonSet(&spec)
            case "StatefulSet": defaultStatefulSet(&spec)
            default: break
            }
            spec.withObject("template") { defaultPodTemplate(&$0) }
        }
    }

    private static func defaultDeployment(_ spec: inout JSON) {
        spec.setDefault("replicas", 1)
        spec.withObject("strategy") { strategy in
            strategy.setDefault("type", "RollingUpdate")
            guard strategy["type"] == "RollingUpdate" else { return }
            strategy.withObject("rollingUpdate") { update in
                update.setDefault("maxUnavailable", "25%", keepEmpty: true)
                update.setDefault("maxSurge", "25%", keepEmpty: true)
            }
        }
        spec.setDefault("revisionHistoryLimit", 10)
        spec.setDefault("progressDeadlineSeconds", 600)
    }

    private static func defaultDaemonSet(_ spec: inout JSON) {
        spec.withObject("updateStrategy") { strategy in
            strategy.setDefault("type", "RollingUpdate")
            // With another type, upstream writes 0 for the numbers that a `rollingUpdate` lacks.
            let isRolling: Bool = strategy["type"] == "RollingUpdate"
            guard isRolling || strategy["rollingUpdate"]?.object != nil else { return }
            strategy.withObject("rollingUpdate") { update in
                update.setDefault("maxUnavailable", isRolling ? 1 : 0, keepEmpty: true)
                update.setDefault("maxSurge", 0, keepEmpty: true)
            }
        }
        spec.setDefault("revisionHistoryLimit", 10)
    }

    private static func defaultStatefulSet(_ spec: inout JSON) {
        spec.setDefault("replicas", 1)
        spec.setDefault("podManagementPolicy", "OrderedReady")
        spec.withObject("updateStrategy") { strategy in
            let hadNoType = strategy["type"] == nil
            strategy.setDefault("type", "RollingUpdate")
            // If the client set the type but not `rollingUpdate`, then `rollingUpdate` stays absent, as upstream leaves
            // it.
            guard strategy["type"] == "RollingUpdate", hadNoType || strategy["rollingUpdate"] != nil else { return }
            strategy.withObject("rollingUpdate") { $0.setDefault("partition", 0) }
        }
        spec.withObject("persistentVolumeClaimRetentionPolicy") { policy in
            policy.setDefault("whenDeleted", "Retain")
            policy.setDefault("whenScaled", "Retain")
        }
        spec.setDefault("revisionHistoryLimit", 10)
        spec.forEachElement("volumeClaimTemplates") { claim in
            claim["apiVersion"] = "v1"
            claim["kind"] = "PersistentVolumeClaim"
            claim.withObject("status") { $0.setDefault("phase", "Pending") }
            claim.ifPresent("spec") { $0.setDefault("volumeMode", "Filesystem", keepEmpty: true) }
        }
    }

    private static func defaultBatchKind(_ object: inout JSON, _ kind: String) {
        if kind == "CronJob" {
            object.withObject("spec") { spec in
                spec.setDefault("concurrencyPolicy", "Allow")
                spec.setDefault("suspend", false)
                spec.setDefault("successfulJobsHistoryLimit", 3)
                spec.setDefault("failedJobsHistoryLimit", 1)
                spec.withObject("jobTemplate") { job in
                    // The empty closures only make sure that `metadata` exists.
                    job.withObject("metadata") { _ in }
                    job.withObject("spec") { spec in
                        defaultPodFailurePolicy(&spec)
                        spec.withObject("template") { pod in
                            pod.withObject("metadata") { _ in }
                            defaultPodTemplate(&pod)
                        }
                    }
                }
            }
        }
        guard kind == "Job" else { return }
        object.withObject("spec") { defaultJobSpec(&$0) }
        let labels = object["spec", "template", "metadata", "labels"]
        if object["metadata", "labels"]?.object?.isEmpty != false, let labels { object["metadata", "labels"] = labels }
    }

    private static func defaultJobSpec(_ spec: inout JSON) {
        if spec["completions"] == nil && spec["parallelism"] == nil { spec["completions"] = 1 }
        spec.setDefault("parallelism", 1)
        spec.setDefault("backoffLimit", spec["backoffLimitPerIndex"] == nil ? 6 : .int(Int64(Int32.max)))
        spec.setDefault("completionMode", "NonIndexed", keepEmpty: true)
        spec.setDefault("suspend", false)
        spec.setDefault("manualSelector", false)
        spec.setDefault(
            "podReplacementPolicy", spec["podFailurePolicy"] == nil ? "TerminatingOrFailed" : "Failed",
            keepEmpty: true)
        defaultPodFailurePolicy(&spec)
        spec.withObject("template") { defaultPodTemplate(&$0) }
    }

    private static func defaultPodFailurePolicy(_ spec: inout JSON) {
        spec.ifPresent("podFailurePolicy") { policy in
            policy.forEachElement("rules") { rule in
                rule.forEachElement("onPodConditions") { $0.setDefault("status", "True") }
            }
        }
    }

    static func defaultPodTemplate(_ template: inout JSON) {
        PodDefaults.removeObsoleteAnnotations(&template)
        template.withObject("spec") { PodDefaults.defaultSpec(&$0) }
    }

    /// Defaults the spec of a real pod. Templates get only `PodDefaults.defaultSpec`.
    private static func defaultPodSpec(_ spec: inout JSON) {
        PodDefaults.defaultSpec(&spec)
        // A negative grace period occurs only in old objects. It becomes one second in pods, and stays in templates.
        if let seconds = spec["terminationGracePeriodSeconds"]?.int, seconds < 0 {
            spec["terminationGracePeriodSeconds"] = 1
        }
        spec.setDefault("enableServiceLinks", true)
        let usesHostNetwork = spec["hostNetwork"]?.bool == true
        for list in ["containers", "initContainers"] {
            spec.forEachElement(list) { container in
                PodDefaults.defaultRequests(&container)
                if usesHostNetwork { PodDefaults.defaultHostPorts(&container) }
            }
        }
        PodDefaults.defaultPodLevelResources(&spec)
    }
}

/// Helpers that change a member or create it.
extension JSON {
    /// Sets a member that is absent, null or an empty string. `keepEmpty` means that even an empty string counts as set
    /// and is kept. Pass it where upstream's field is a pointer, so that validation sees the string that the client
    /// sent.
    mutating func setDefault(_ key: String, _ value: JSON, keepEmpty: Bool = false) {
        let existing = self[key]
        if existing == nil || existing == .null || (!keepEmpty && existing == "") { self[key] = value }
    }

    /// Changes a member if it is an object, and otherwise does nothing.
    mutating func ifPresent(_ key: String, _ body: (inout JSON) -> Void) {
        guard case .object = self[key] else { return }
        modify(key, body)
    }

    /// Changes a member, after creating it as an empty object if it is absent.
    mutating func withObject(_ key: String, _ body: (inout JSON) -> Void) {
        if self[key] == nil || self[key] == .null { self[key] = .object([:]) }
        modify(key, body)
    }

    /// Changes each element of a member that is an array.
    mutating func forEachElement(_ key: String, _ body: (inout JSON) -> Void) {
        guard case .array = self[key] else { return }
        modify(key) { list in
            guard case .array(var values) = list else { return }
            // Clearing `list` leaves a single reference to the array, so that the changes copy nothing.
            list = .null
            for index in values.indices { body(&values[index]) }
            list = .array(values)
        }
    }
}
