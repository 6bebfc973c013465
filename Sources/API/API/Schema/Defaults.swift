// The defaults that upstream sets on every write, both constants and those that depend on other fields. Runs after
// decoding and again after admission, and never changes a value that is set. The API server itself allocates values
// such as cluster IPs and node ports.

extension SchemaTable {
    /// Sets what upstream's defaulting sets for this kind.
    package func applyDefaults(_ object: inout JSON, as kind: GroupVersionKind) {
        Defaults.apply(to: &object, kind)
        ZeroFields.fill(&object, kind)
    }
}

/// Defaulting of whole objects by kind.
enum Defaults {
    static func apply(to object: inout JSON, _ kind: GroupVersionKind) {
        switch (kind.group, kind.kind) {
        case ("", _): core(&object, kind.kind)
        case ("apps", _): apps(&object, kind.kind)
        case ("batch", _): batch(&object, kind.kind)
        case ("discovery.k8s.io", "EndpointSlice"):
            object.each("ports") { port in
                port.fill("name", "", evenEmpty: true)
                port.fill("protocol", "TCP", evenEmpty: true)
            }
        case ("rbac.authorization.k8s.io", "RoleBinding"), ("rbac.authorization.k8s.io", "ClusterRoleBinding"):
            binding(&object)
        case ("scheduling.k8s.io", "PriorityClass"):
            object.fill("preemptionPolicy", "PreemptLowerPriority", evenEmpty: true)
        case ("authentication.k8s.io", "TokenRequest"): object.inside("spec") { $0.fill("expirationSeconds", 3600) }
        case ("apiextensions.k8s.io", "CustomResourceDefinition"): definition(&object)
        case ("apiregistration.k8s.io", "APIService"):
            object.inside("spec") { $0.inside("service") { $0.fill("port", 443) } }
        case ("autoscaling", "HorizontalPodAutoscaler"): AutoscalerDefaults.apply(to: &object, kind.version)
        case ("networking.k8s.io", "NetworkPolicy"): networkPolicy(&object)
        case ("admissionregistration.k8s.io", _): AdmissionDefaults.apply(to: &object, kind.kind)
        default: PlatformDefaults.apply(to: &object, kind)
        }
    }

    private static func core(_ object: inout JSON, _ kind: String) {
        switch kind {
        case "Pod":
            PodDefaults.dropObsolete(&object)
            object.with("spec") { pod(&$0) }
            object.inside("status") { PodDefaults.addresses(&$0) }
        case "PodTemplate": object.with("template") { template(&$0) }
        case "Service": service(&object)
        case "Endpoints": object.each("subsets") { $0.each("ports") { $0.fill("protocol", "TCP") } }
        case "Secret": secret(&object)
        case "Namespace": namespace(&object)
        case "Node": node(&object)
        case "ReplicationController": replicationController(&object)
        case "PersistentVolume":
            object.with("status") { $0.fill("phase", "Pending") }
            object.inside("spec") { spec in
                PodDefaults.sources(&spec)
                spec.fill("persistentVolumeReclaimPolicy", "Retain")
                spec.fill("volumeMode", "Filesystem", evenEmpty: true)
            }
        case "PersistentVolumeClaim":
            object.with("status") { $0.fill("phase", "Pending") }
            object.inside("spec") { $0.fill("volumeMode", "Filesystem", evenEmpty: true) }
        case "LimitRange": object.inside("spec") { $0.each("limits") { limit(&$0) } }
        default: break
        }
    }

    /// Defaults a Secret's type and merges `stringData` into `data`. `stringData` itself is never stored.
    private static func secret(_ object: inout JSON) {
        object.fill("type", "Opaque")
        let texts = object["stringData"]?.object?.members ?? []
        object["stringData"] = nil
        if texts.isEmpty { return }
        var data = MemberTable(object["data"]?.object ?? [:])
        for member in texts { data[member.key] = .string(Base64.encode((member.value.string ?? "").utf8)) }
        object["data"] = .object(data.object)
    }

    private static func namespace(_ object: inout JSON) {
        object.with("status") { $0.fill("phase", "Active") }
        let name = object.name
        if !name.isEmpty {
            object.with("metadata") { $0.with("labels") { $0.fill("kubernetes.io/metadata.name", .string(name)) } }
        }
    }

    private static func node(_ object: inout JSON) {
        guard let capacity = object["status", "capacity"], object["status", "allocatable"] == nil else { return }
        object["status", "allocatable"] = capacity
    }

    private static func limit(_ limit: inout JSON) {
        guard limit["type"] == "Container" else { return }
        fillLimits(&limit, "default", from: "max")
        fillLimits(&limit, "defaultRequest", from: "default")
        fillLimits(&limit, "defaultRequest", from: "min")
    }

    private static func fillLimits(_ limit: inout JSON, _ name: String, from source: String) {
        guard let amounts = limit[source]?.object, !amounts.isEmpty else { return }
        var filled = MemberTable(limit[name]?.object ?? [:])
        for amount in amounts where filled[amount.key] == nil { filled[amount.key] = amount.value }
        limit[name] = .object(filled.object)
    }

    private static func service(_ object: inout JSON) {
        object.with("spec") { spec in
            spec.fill("sessionAffinity", "None")
            if spec["sessionAffinity"] == "None" { spec["sessionAffinityConfig"] = nil }
            if spec["sessionAffinity"] == "ClientIP" {
                spec.with("sessionAffinityConfig") { $0.with("clientIP") { $0.fill("timeoutSeconds", 10_800) } }
            }
            spec.fill("type", "ClusterIP")
            spec.each("ports") { port in
                port.fill("protocol", "TCP")
                let target = port["targetPort"]
                if target == nil || target == 0 || target == "" { port["targetPort"] = port["port"] }
            }
            trafficPolicies(&spec)
        }
        object.inside("status") {
            $0.inside("loadBalancer") {
                $0.each("ingress") { entry in
                    if entry["ip"]?.string?.isEmpty == false { entry.fill("ipMode", "VIP") }
                }
            }
        }
    }

    private static func trafficPolicies(_ spec: inout JSON) {
        let type = spec["type"]?.string ?? ""
        let isExternal =
            type == "NodePort" || type == "LoadBalancer"
            || (type == "ClusterIP" && !(spec["externalIPs"]?.elements ?? []).isEmpty)
        if isExternal { spec.fill("externalTrafficPolicy", "Cluster") }
        if ["ClusterIP", "NodePort", "LoadBalancer"].contains(type) { spec.fill("internalTrafficPolicy", "Cluster") }
        if type == "LoadBalancer" { spec.fill("allocateLoadBalancerNodePorts", true) }
    }

    private static func binding(_ object: inout JSON) {
        object.with("roleRef") { $0.fill("apiGroup", "rbac.authorization.k8s.io") }
        object.each("subjects") { subject in
            if subject["kind"] == "User" || subject["kind"] == "Group" {
                subject.fill("apiGroup", "rbac.authorization.k8s.io")
            }
        }
    }

    private static func networkPolicy(_ object: inout JSON) {
        object.inside("spec") { spec in
            spec.each("ingress") { $0.each("ports") { $0.fill("protocol", "TCP") } }
            spec.each("egress") { $0.each("ports") { $0.fill("protocol", "TCP") } }
            let hasEgress = !(spec["egress"]?.elements ?? []).isEmpty
            spec.fill("policyTypes", hasEgress ? ["Ingress", "Egress"] : ["Ingress"])
        }
    }
}

// Workloads.
extension Defaults {
    private static func replicationController(_ object: inout JSON) {
        object.with("spec") { spec in
            spec.fill("replicas", 1)
            spec.inside("template") { template(&$0) }
        }
        guard let labels = object["spec", "template", "metadata", "labels"], labels.object?.isEmpty == false else {
            return
        }
        if object["spec", "selector"]?.object?.isEmpty != false { object["spec", "selector"] = labels }
        if object["metadata", "labels"]?.object?.isEmpty != false { object["metadata", "labels"] = labels }
    }

    private static func apps(_ object: inout JSON, _ kind: String) {
        guard kind != "ControllerRevision" else { return }
        object.with("spec") { spec in
            switch kind {
            case "Deployment": deployment(&spec)
            case "ReplicaSet": spec.fill("replicas", 1)
            case "DaemonSet": daemonSet(&spec)
            case "StatefulSet": statefulSet(&spec)
            default: break
            }
            spec.with("template") { template(&$0) }
        }
    }

    private static func deployment(_ spec: inout JSON) {
        spec.fill("replicas", 1)
        spec.with("strategy") { strategy in
            strategy.fill("type", "RollingUpdate")
            guard strategy["type"] == "RollingUpdate" else { return }
            strategy.with("rollingUpdate") { update in
                update.fill("maxUnavailable", "25%", evenEmpty: true)
                update.fill("maxSurge", "25%", evenEmpty: true)
            }
        }
        spec.fill("revisionHistoryLimit", 10)
        spec.fill("progressDeadlineSeconds", 600)
    }

    private static func daemonSet(_ spec: inout JSON) {
        spec.with("updateStrategy") { strategy in
            strategy.fill("type", "RollingUpdate")
            guard strategy["type"] == "RollingUpdate" else { return }
            strategy.with("rollingUpdate") { update in
                update.fill("maxUnavailable", 1, evenEmpty: true)
                update.fill("maxSurge", 0, evenEmpty: true)
            }
        }
        spec.fill("revisionHistoryLimit", 10)
    }

    private static func statefulSet(_ spec: inout JSON) {
        spec.fill("replicas", 1)
        spec.fill("podManagementPolicy", "OrderedReady")
        spec.with("updateStrategy") { strategy in
            let isSilent = strategy["type"] == nil
            strategy.fill("type", "RollingUpdate")
            // If the client set the type but not `rollingUpdate`, then `rollingUpdate` stays absent, as upstream leaves
            // it.
            guard strategy["type"] == "RollingUpdate", isSilent || strategy["rollingUpdate"] != nil else { return }
            strategy.with("rollingUpdate") { $0.fill("partition", 0) }
        }
        spec.with("persistentVolumeClaimRetentionPolicy") { policy in
            policy.fill("whenDeleted", "Retain")
            policy.fill("whenScaled", "Retain")
        }
        spec.fill("revisionHistoryLimit", 10)
        spec.each("volumeClaimTemplates") { claim in
            claim.fill("apiVersion", "v1")
            claim.fill("kind", "PersistentVolumeClaim")
            claim.with("status") { $0.fill("phase", "Pending") }
            claim.inside("spec") { $0.fill("volumeMode", "Filesystem", evenEmpty: true) }
        }
    }

    private static func batch(_ object: inout JSON, _ kind: String) {
        if kind == "CronJob" {
            object.with("spec") { spec in
                spec.fill("concurrencyPolicy", "Allow")
                spec.fill("suspend", false)
                spec.fill("successfulJobsHistoryLimit", 3)
                spec.fill("failedJobsHistoryLimit", 1)
                spec.with("jobTemplate") { job in
                    job.with("metadata") { _ in }
                    job.with("spec") { spec in
                        failurePolicy(&spec)
                        spec.with("template") { pod in
                            pod.with("metadata") { _ in }
                            template(&pod)
                        }
                    }
                }
            }
        }
        guard kind == "Job" else { return }
        object.with("spec") { job(&$0) }
        let labels = object["spec", "template", "metadata", "labels"]
        if object["metadata", "labels"]?.object?.isEmpty != false, let labels { object["metadata", "labels"] = labels }
    }

    private static func job(_ spec: inout JSON) {
        if spec["completions"] == nil && spec["parallelism"] == nil { spec["completions"] = 1 }
        spec.fill("parallelism", 1)
        spec.fill("backoffLimit", spec["backoffLimitPerIndex"] == nil ? 6 : 2_147_483_647)
        spec.fill("completionMode", "NonIndexed", evenEmpty: true)
        spec.fill("suspend", false)
        spec.fill("manualSelector", false)
        spec.fill(
            "podReplacementPolicy", spec["podFailurePolicy"] == nil ? "TerminatingOrFailed" : "Failed",
            evenEmpty: true)
        failurePolicy(&spec)
        spec.with("template") { template(&$0) }
    }

    private static func failurePolicy(_ spec: inout JSON) {
        spec.inside("podFailurePolicy") { policy in
            policy.each("rules") { rule in
                rule.each("onPodConditions") { $0.fill("status", "True") }
            }
        }
    }

    static func template(_ template: inout JSON) {
        PodDefaults.dropObsolete(&template)
        template.with("spec") { PodDefaults.spec(&$0) }
    }

    private static func pod(_ spec: inout JSON) {
        PodDefaults.spec(&spec)
        // A negative grace period occurs only in old objects. It becomes one second in pods, and stays in templates.
        if let seconds = spec["terminationGracePeriodSeconds"]?.int, seconds < 0 {
            spec["terminationGracePeriodSeconds"] = 1
        }
        spec.fill("enableServiceLinks", true)
        let usesHostNetwork = spec["hostNetwork"]?.bool == true
        for list in ["containers", "initContainers"] {
            spec.each(list) { container in
                PodDefaults.requests(&container)
                if usesHostNetwork { PodDefaults.hostPorts(&container) }
            }
        }
        PodDefaults.ownResources(&spec)
    }
}

/// Helpers that change a member or create it.
extension JSON {
    /// Sets a member that is absent, null or an empty string. `evenEmpty` means that even an empty string counts as set
    /// and is kept. Pass it where upstream's field is a pointer, so that validation sees the string that the client
    /// sent.
    mutating func fill(_ key: String, _ value: JSON, evenEmpty: Bool = false) {
        let existing = self[key]
        if existing == nil || existing == .null || (!evenEmpty && existing == "") { self[key] = value }
    }

    /// Changes a member if it is an object, and otherwise does nothing.
    mutating func inside(_ key: String, _ body: (inout JSON) -> Void) {
        guard case .object = self[key] else { return }
        modify(key, body)
    }

    /// Changes a member, after creating it as an empty object if it is absent.
    mutating func with(_ key: String, _ body: (inout JSON) -> Void) {
        if self[key] == nil || self[key] == .null { self[key] = .object([:]) }
        modify(key, body)
    }

    /// Changes each element of a member that is an array.
    mutating func each(_ key: String, _ body: (inout JSON) -> Void) {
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
