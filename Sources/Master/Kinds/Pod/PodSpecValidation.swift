// Validation of a pod's spec, in a Pod or in a template. The checks are in Kubernetes' order, so that an error lists
// the same causes in the same order. Containers, volumes, probes, affinity and security have their own files. The input
// is already defaulted and is never modified.
import API
import Objects

struct PodSpecValidation {
    /// The pod's own metadata; nil for a template, which is checked a little less strictly.
    var pod: JSON?

    private var isPod: Bool { pod != nil }

    func check(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        if !spec.has("terminationGracePeriodSeconds") { issues.required(path["terminationGracePeriodSeconds"]) }
        let volumes = VolumeValidation(pod: pod).check(spec["volumes"], at: path["volumes"], &issues)
        let claims = validateResourceClaims(spec, at: path["resourceClaims"], &issues)
        ContainerValidation(volumes: volumes, claims: claims, spec: spec).checkAll(at: path, &issues)
        ResourceValidation(claims: claims).validatePodResources(spec, at: path, &issues)
        validateHostPorts(spec, at: path["containers"], &issues)
        issues.requireOneOf(spec, "restartPolicy", ["Always", "OnFailure", "Never"], at: path)
        issues.requireOneOf(spec, "dnsPolicy", ["ClusterFirstWithHostNet", "ClusterFirst", "Default", "None"], at: path)
        Metadata.labels(spec["nodeSelector"], at: path["nodeSelector"], &issues)
        SecurityValidation.validatePodContext(spec, at: path["securityContext"], &issues)
        AffinityValidation.check(spec["affinity"], at: path["affinity"], &issues)
        validateDNSConfig(spec, at: path["dnsConfig"], &issues)
        validateGates(spec, at: path, &issues)
        TopologySpreadValidation.check(
            spec["topologySpreadConstraints"], at: path["topologySpreadConstraints"], &issues)
        WindowsValidation.validateHostProcess(spec, at: path, &issues)
        validateUserNamespace(spec, at: path, &issues)
        validateHostnameOverride(spec, at: path, &issues)
        validateRemainingFields(spec, at: path, &issues)
        WindowsValidation.validateOS(spec, at: path, &issues)
        EnvironmentValidation.validateFileKeyRefVolumes(spec, at: path, &issues)
    }

    /// Returns the names of the pod's resource claims.
    private func validateResourceClaims(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) -> Set<String> {
        var names = Set<String>()
        for (i, claim) in spec[list: "resourceClaims"].enumerated() {
            if pod?["annotations", ComponentPod.mirror] != nil {
                issues.forbidden(.root, "static pods do not support resource claims")
                continue
            }
            let name = claim[text: "name"]
            if name.isEmpty {
                issues.required(path[i]["name"])
            } else if !names.insert(name).inserted {
                issues.duplicate(path[i]["name"], .string(name))
            } else {
                // `invalid` adds one error per problem in the list, so none for a valid value.
                issues.invalid(path[i]["name"], .string(name), Names.label(name))
            }
            let sources = ["resourceClaimName", "resourceClaimTemplateName"]
            let setSources = sources.filter(claim.has)
            if setSources.count != 1 {
                let text =
                    setSources.isEmpty
                    ? "must specify one of: `resourceClaimName`, `resourceClaimTemplateName`"
                    : "at most one of `resourceClaimName` or `resourceClaimTemplateName` may be specified"
                issues.invalid(path[i], claim.printed(["name"] + sources, stringFields: ["name"]), text)
            }
            for source in setSources {
                issues.invalid(path[i][source], claim[source], Names.dnsSubdomain(claim[text: source]))
            }
        }
        return names
    }

    /// Checks that each `hostPort` equals its `containerPort` if the pod uses the host's network.
    private func validateHostPorts(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        guard spec["hostNetwork"] == true else { return }
        for (i, container) in spec[list: "containers"].enumerated() {
            for (j, port) in container[list: "ports"].enumerated() {
                let hostPort = port["hostPort"]?.int ?? 0
                // A template may omit `hostPort`, because it is defaulted only in the pod.
                if (isPod || hostPort != 0) && hostPort != (port["containerPort"]?.int ?? 0) {
                    let detail = "must match `containerPort` when `hostNetwork` is true"
                    issues.invalid(path[i]["ports"][j]["hostPort"], .int(hostPort), detail)
                }
            }
        }
    }

    private func validateDNSConfig(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        let config = spec["dnsConfig"]
        let servers = config?[list: "nameservers"] ?? []
        if spec[text: "dnsPolicy"] == "None" {
            if config == nil { return issues.required(path, "must provide `dnsConfig` when `dnsPolicy` is None") }
            let detail = "must provide at least one DNS nameserver when `dnsPolicy` is None"
            if servers.isEmpty { return issues.required(path["nameservers"], detail) }
        }
        if servers.count > 3 {
            issues.invalid(path["nameservers"], config?["nameservers"], "must not have more than 3 nameservers")
        }
        for (i, server) in servers.enumerated() {
            issues.invalid(path["nameservers"][i], server, Names.address(server.string ?? ""))
        }
        validateDNSSearches(config?[list: "searches"].compactMap(\.string) ?? [], at: path["searches"], &issues)
        for (i, option) in (config?[list: "options"] ?? []).enumerated() where option[text: "name"].isEmpty {
            issues.required(path["options"][i], "must not be empty")
        }
    }

    private func validateDNSSearches(_ searches: [String], at path: FieldPath, _ issues: inout Issues) {
        let printedSearches = JSON.array(searches.map { .string($0) })
        if searches.count > 32 { issues.invalid(path, printedSearches, "must not have more than 32 search paths") }
        if searches.joined(separator: " ").utf8.count > 2048 {
            issues.invalid(
                path, printedSearches, "must not have more than 2048 characters (including spaces) in the search list")
        }
        for (i, search) in searches.enumerated() where search != "." {
            let name = search.hasSuffix(".") ? String(search.dropLast()) : search
            issues.invalid(path[i], .string(name), Names.searchDomain(name))
        }
    }

    private func validateGates(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        for (i, gate) in spec[list: "readinessGates"].enumerated() {
            let name = gate[text: "conditionType"]
            issues.invalid(path["readinessGates"][i]["conditionType"], .string(name), Names.qualifiedName(name))
        }
        var seen = Set<String>()
        for (i, gate) in spec[list: "schedulingGates"].enumerated() {
            let name = gate[text: "name"]
            issues.invalid(path["schedulingGates"][i], .string(name), Names.qualifiedName(name))
            if !seen.insert(name).inserted { issues.duplicate(path["schedulingGates"][i], .string(name)) }
        }
    }

    /// A pod with its own user namespace may not share the host's namespaces.
    private func validateUserNamespace(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        guard spec["hostUsers"] == false else { return }
        // `printedName` is the spelling in Kubernetes' error path.
        for (field, printedName) in [("hostNetwork", "hostNetwork"), ("hostPID", "HostPID"), ("hostIPC", "HostIPC")]
        where spec[field] == true {
            issues.forbidden(path[printedName], "when `hostUsers` is false")
        }
        for container in ContainerValidation.all(of: spec, at: path)
        where !container.value[list: "volumeDevices"].isEmpty {
            issues.forbidden(container.path["volumeDevices"], "when `hostUsers` is false")
        }
    }

    private func validateHostnameOverride(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        guard let name = spec["hostnameOverride"]?.string else { return }
        let hostnamePath = path["hostnameOverride"]
        for field in ["setHostnameAsFQDN", "hostNetwork"] where spec[field] == true {
            issues.forbidden(hostnamePath, "may not be specified when \(field) is true")
        }
        if name.utf8.count > 64 { issues.tooLong(hostnamePath, bytesMax: 64) }
        issues.invalid(hostnamePath, .string(name), Names.dnsSubdomain(name))
    }

    private func validateRemainingFields(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        func check(_ field: String, _ rule: NameRule) {
            let name = spec[text: field]
            if !name.isEmpty { issues.invalid(path[field], .string(name), rule.problems(name)) }
        }
        check("serviceAccountName", .subdomain)
        check("nodeName", .subdomain)
        if let seconds = spec["activeDeadlineSeconds"]?.int, seconds < 1 || seconds > 2_147_483_647 {
            issues.invalid(path["activeDeadlineSeconds"], .int(seconds), "must be between 1 and 2147483647, inclusive")
        }
        check("hostname", .label)
        check("subdomain", .label)
        TolerationValidation.check(spec["tolerations"], at: path["tolerations"], &issues)
        validateHostAliases(spec, at: path["hostAliases"], &issues)
        check("priorityClassName", .subdomain)
        if let name = spec["runtimeClassName"]?.string {
            issues.invalid(path["runtimeClassName"], .string(name), Names.dnsSubdomain(name))
        }
        if spec.has("preemptionPolicy") {
            issues.requireOneOf(spec, "preemptionPolicy", ["PreemptLowerPriority", "Never"], at: path)
        }
        if let overhead = spec["overhead"] {
            // The overhead follows the rules for a container's limits.
            ResourceValidation(claims: []).validateContainerResources(
                ["limits": overhead], at: path["overhead"], &issues)
        }
    }

    private func validateHostAliases(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        for (i, alias) in spec[list: "hostAliases"].enumerated() {
            issues.invalid(path[i]["ip"], .string(alias[text: "ip"]), Names.address(alias[text: "ip"]))
            for (j, name) in alias[list: "hostnames"].enumerated() {
                issues.invalid(path[i]["hostnames"][j], name, Names.dnsSubdomain(name.string ?? ""))
            }
        }
    }
}

// Pods and templates as a whole.
extension PodSpecValidation {
    /// Checks the annotations and the spec of a new or updated pod.
    static func validatePod(_ pod: JSON, _ issues: inout Issues) {
        let spec = pod["spec"] ?? [:]
        let path: FieldPath = "spec"
        PodAnnotationValidation.check(pod, at: "metadata.annotations", &issues)
        PodSpecValidation(pod: pod["metadata"] ?? [:]).check(spec, at: path, &issues)
        if spec[text: "serviceAccountName"].isEmpty { validateNoTokenProjections(spec, at: path["volumes"], &issues) }
        for list in ["containers", "initContainers"] {
            for (i, container) in spec[list: list].enumerated() {
                ContainerValidation.validateImageHasNoPadding(container, at: path[list][i], &issues)
            }
        }
    }

    private static func validateNoTokenProjections(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        for (i, volume) in spec[list: "volumes"].enumerated() {
            for (j, source) in (volume["projected"]?[list: "sources"] ?? []).enumerated()
            where source.has("serviceAccountToken") {
                issues.forbidden(
                    path[i]["projected"]["sources"][j]["serviceAccountToken"],
                    "must not be specified when serviceAccountName is not set")
            }
        }
    }

    /// Checks the pod template of a workload: its labels, annotations and spec.
    static func validateTemplate(_ template: JSON?, at path: FieldPath, _ issues: inout Issues) {
        let template = template ?? [:]
        let spec = template["spec"] ?? [:]
        Metadata.labels(template["metadata", "labels"], at: path["labels"], &issues)
        Metadata.annotations(template["metadata", "annotations"], at: path["annotations"], &issues)
        PodAnnotationValidation.check(template, at: path["annotations"], &issues)
        PodSpecValidation().check(spec, at: path["spec"], &issues)
        PodAnnotationValidation.validateProfilesMatchFields(template, at: path["spec"], &issues)
        if !spec[list: "ephemeralContainers"].isEmpty {
            issues.forbidden(path["spec"]["ephemeralContainers"], "ephemeral containers not allowed in pod template")
        }
    }

    /// Checks a template, without reporting the errors that `old` already had. `old` is nil on a create.
    static func validateTemplate(_ template: JSON?, replacing old: JSON?, at path: FieldPath, _ issues: inout Issues) {
        if let old, template == old { return }
        var newIssues = Issues()
        validateTemplate(template, at: path, &newIssues)
        if newIssues.isEmpty { return }
        var oldIssues = Issues()
        if old != nil { validateTemplate(old, at: path, &oldIssues) }
        issues.add(newIssues.except(oldIssues).list)
    }
}

enum TolerationValidation {
    static func check(_ tolerations: JSON?, at path: FieldPath, _ issues: inout Issues) {
        for (i, toleration) in (tolerations?.elements ?? []).enumerated() {
            validateToleration(toleration, at: path[i], &issues)
        }
    }

    private static func validateToleration(_ toleration: JSON, at path: FieldPath, _ issues: inout Issues) {
        let key = toleration[text: "key"]
        let value = toleration[text: "value"]
        let operation = toleration[text: "operator"]
        if !key.isEmpty { issues.invalid(path["key"], .string(key), Names.qualifiedName(key)) }
        if key.isEmpty && operation != "Exists" {
            issues.invalid(
                path["operator"], .string(operation),
                "operator must be Exists when `key` is empty, which means \"match all values and all keys\"")
        }
        let effect = toleration[text: "effect"]
        if toleration.has("tolerationSeconds") && effect != "NoExecute" {
            issues.invalid(
                path["effect"], .string(effect), "effect must be 'NoExecute' when `tolerationSeconds` is set")
        }
        switch operation {
        case "", "Equal":
            let problems = Names.labelValue(value)
            if !problems.isEmpty {
                issues.invalid(path["operator"], .string(value), problems.joined(separator: ";"))
            }
        case "Exists":
            if !value.isEmpty {
                issues.invalid(path["operator"], .string(value), "value must be empty when `operator` is 'Exists'")
            }
        // These operators need a feature gate that is off. Kubernetes rejects them, yet lists them as supported.
        case "Lt", "Gt": issues.unsupported(path["operator"], .string(operation), ["Equal", "Exists", "Lt", "Gt"])
        default: issues.unsupported(path["operator"], .string(operation), ["Equal", "Exists"])
        }
        if !effect.isEmpty {
            issues.oneOf(path["effect"], .string(effect), ["NoSchedule", "PreferNoSchedule", "NoExecute"])
        }
    }
}
