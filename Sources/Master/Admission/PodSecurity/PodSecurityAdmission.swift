// Pod Security admission. Pods that violate their namespace's enforce level are rejected. Violations of the warn and
// audit levels, by pods or by the templates of workloads, cause warnings and audit annotations. The plugin also
// validates a namespace's labels, and warns about existing pods when its level becomes stricter.
import API
import Objects

struct PodSecurityAdmission: AdmissionPlugin {
    var configuration = PodSecurityConfiguration()
    var metrics: PodSecurityMetrics?

    /// The maximum number of pods that are checked when a namespace's level changes.
    static let podsMax = 3000

    private static let workloads: Set<GroupVersionResource> = [
        .replicaSets, .deployments, .daemonSets, GroupVersionResource("apps", "v1", "statefulsets"),
        GroupVersionResource("", "v1", "replicationcontrollers"), GroupVersionResource("", "v1", "podtemplates"),
        GroupVersionResource("batch", "v1", "jobs"), GroupVersionResource("batch", "v1", "cronjobs")
    ]
    /// Subresources of a pod that change no field that the standards check.
    private static let ignoredSubresources: Set<String> = [
        "exec", "attach", "binding", "eviction", "log", "portforward", "proxy", "status"
    ]

    func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard [.create, .update].contains(write.operation) else { return }
        if write.isCore("namespaces") { return try validateLabels(write) }
        guard write.resource == .pods, let policy = policy(for: write, reader) else { return }
        let violations = PodSecurityStandards.violations(of: PodSecurityInput(write.object), by: policy.enforce)
        metrics?.recordEvaluation(write, policy.enforce, mode: "enforce", isAllowed: violations.isEmpty)
        RequestScope.annotate("pod-security.kubernetes.io/enforce-policy", "\(policy.enforce)")
        if violations.isEmpty { return }
        let text = PodSecurityStandards.text(violations)
        throw write.forbidden("violates PodSecurity \"\(policy.enforce)\": \(text)")
    }

    func warnings(_ write: WriteRequest, reader: any ObjectReader) -> [String] {
        guard [.create, .update].contains(write.operation) else { return [] }
        if write.isCore("namespaces") { return namespaceWarnings(write, reader) }
        guard let policy = policy(for: write, reader), let pod = Self.pod(of: write.object) else { return [] }
        // A pod has already passed the enforce level in `validate`, so that level is not checked again.
        let isEnforced = write.resource == .pods
        func violations(_ levelVersion: PodSecurityLevelVersion) -> [PodSecurityViolation] {
            if levelVersion.level == .privileged || (isEnforced && levelVersion == policy.enforce) { return [] }
            return PodSecurityStandards.violations(of: pod, by: levelVersion)
        }
        let audited = violations(policy.audit)
        if !audited.isEmpty {
            RequestScope.annotate(
                "pod-security.kubernetes.io/audit-violations",
                "would violate PodSecurity \"\(policy.audit)\": \(PodSecurityStandards.text(audited))")
            metrics?.recordEvaluation(write, policy.audit, mode: "audit", isAllowed: false)
        }
        let warned = violations(policy.warn)
        if warned.isEmpty { return [] }
        metrics?.recordEvaluation(write, policy.warn, mode: "warn", isAllowed: false)
        return ["would violate PodSecurity \"\(policy.warn)\": \(PodSecurityStandards.text(warned))"]
    }

    /// The Pod Security policy of the write's namespace; nil if the write is exempt or needs no check.
    private func policy(for write: WriteRequest, _ reader: any ObjectReader) -> PodSecurityPolicy? {
        let request = write.attributes
        if write.resource == .pods {
            if Self.ignoredSubresources.contains(request.subresource) { return nil }
        } else if !request.subresource.isEmpty || !Self.workloads.contains(write.resource) {
            return nil
        }
        if configuration.namespaces.contains(request.namespace) || configuration.users.contains(request.user.name) {
            metrics?.recordExemption(write)
            return nil
        }
        let namespace = reader.get(.namespaces, namespace: nil, name: request.namespace)
        let policy = self.policy(of: namespace?.labels ?? [:])
        if policy.isPrivileged { return nil }
        if write.resource == .pods, let old = write.old, !Self.isSignificantUpdate(write.object, old) { return nil }
        let runtime = Self.template(of: write.object)?["spec", "runtimeClassName"]?.string ?? ""
        if configuration.runtimeClasses.contains(runtime) {
            metrics?.recordExemption(write)
            return nil
        }
        return policy
    }

    private func policy(of labels: [String: String]) -> PodSecurityPolicy {
        var problems: [FieldError] = []
        return PodSecurityPolicy(labels: labels, defaults: configuration.defaults, problems: &problems)
    }

    /// The pod itself or the template of a workload.
    private static func template(of object: JSON) -> JSON? {
        switch object.kind {
        case "Pod": object
        case "PodTemplate": object["template"]
        case "CronJob": object["spec", "jobTemplate", "spec", "template"]
        default: object["spec", "template"]
        }
    }

    private static func pod(of object: JSON) -> PodSecurityInput? { template(of: object).map { PodSecurityInput($0) } }

    /// Whether an update needs a new check: of the fields that it may change, only images and new containers count.
    private static func isSignificantUpdate(_ new: JSON, _ old: JSON) -> Bool {
        for list in ["containers", "initContainers"] {
            let images = [new, old].map { $0["spec", list]?.elements.map { $0["image"] } ?? [] }
            if images[0] != images[1] { return true }
        }
        let before = old["spec", "ephemeralContainers"]?.elements ?? []
        return (new["spec", "ephemeralContainers"]?.elements ?? []).contains { container in
            !before.contains { $0["name"] == container["name"] && $0["image"] == container["image"] }
        }
    }
}

// Namespaces.
extension PodSecurityAdmission {
    private func validateLabels(_ write: WriteRequest) throws(StatusError) {
        var problems: [FieldError] = []
        _ = PodSecurityPolicy(labels: write.object.labels, defaults: configuration.defaults, problems: &problems)
        if problems.isEmpty { return }
        var before: [FieldError] = []
        _ = PodSecurityPolicy(labels: write.old?.labels ?? [:], defaults: configuration.defaults, problems: &before)
        // A label that was invalid before does not block other changes.
        if problems == before { return }
        throw Status.invalid(write.kind, write.objectName, problems)
    }

    private func namespaceWarnings(_ write: WriteRequest, _ reader: any ObjectReader) -> [String] {
        let policy = policy(of: write.object.labels)
        let name = write.objectName
        if let old = write.old {
            let before = self.policy(of: old.labels).enforce
            // Any change of the version may be stricter.
            let isStricter = policy.enforce.version != before.version || policy.enforce.level > before.level
            if policy.enforce == before || policy.enforce.level == .privileged || !isStricter { return [] }
        }
        if configuration.namespaces.contains(name) { return exemptionWarnings(name, policy, write.object.labels) }
        if write.old == nil { return [] }
        return existingPodWarnings(reader.list(.pods, namespace: name), in: name, policy.enforce)
    }

    /// Warns that the labels of an exempt namespace have no effect.
    private func exemptionWarnings(_ name: String, _ policy: PodSecurityPolicy, _ labels: [String: String]) -> [String]
    {
        if policy.isPrivileged || policy == configuration.defaults { return [] }
        let modes = [("enforce", policy.enforce), ("audit", policy.audit), ("warn", policy.warn)]
        let labelled = modes.filter { mode, levelVersion in
            let label = PodSecurityPolicy.labelPrefix + mode
            return levelVersion.level != .privileged && (labels[label] != nil || labels["\(label)-version"] != nil)
        }
        let text = labelled.map { mode, levelVersion in "\(mode)=\(levelVersion)" }.joined(separator: ", ")
        return ["namespace \(Go.quote(name)) is exempt from Pod Security, and the policy (\(text)) will be ignored"]
    }

    /// The warnings about existing pods that the new level would reject, grouped by their violations.
    private func existingPodWarnings(
        _ pods: [JSON], in namespace: String, _ levelVersion: PodSecurityLevelVersion
    ) -> [String] {
        let pods = prioritized(pods)
        var podNamesByReason: [String: [String]] = [:]
        for pod in pods.prefix(Self.podsMax) {
            let violations = PodSecurityStandards.violations(of: PodSecurityInput(pod), by: levelVersion)
            if violations.isEmpty { continue }
            podNamesByReason[violations.map(\.reason).joined(separator: ", "), default: []].append(pod.name)
        }
        var warnings: [String] = []
        if pods.count > Self.podsMax {
            let count = "the first \(Self.podsMax) of \(pods.count) existing pods"
            warnings.append("new PodSecurity enforce level only checked against \(count)")
        }
        if podNamesByReason.isEmpty { return warnings }
        warnings.append(
            "existing pods in namespace \(Go.quote(namespace)) violate the new PodSecurity enforce level "
                + "\"\(levelVersion)\"")
        return warnings
            + podNamesByReason.map { reason, pods in
                let otherCount = pods.count - 1
                let rest = otherCount == 0 ? "" : " (and \(otherCount) other \(otherCount == 1 ? "pod" : "pods"))"
                return "\(pods.min() ?? "")\(rest): \(reason)"
            }.sorted()
    }

    /// Sorts one pod of each controller before all its siblings, so that the limit `podsMax` leaves out as few
    /// workloads as possible.
    private func prioritized(_ pods: [JSON]) -> [JSON] {
        var seen = Set<String>()
        var first: [JSON] = []
        var siblings: [JSON] = []
        for pod in pods {
            if configuration.runtimeClasses.contains(pod["spec", "runtimeClassName"]?.string ?? "") { continue }
            if let owner = pod.controllerReference?["uid"]?.string, !seen.insert(owner).inserted {
                siblings.append(pod)
            } else {
                first.append(pod)
            }
        }
        return first + siblings
    }
}
