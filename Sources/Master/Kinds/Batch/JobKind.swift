// Validation and update rules of Jobs. The server generates the selector, which matches the Job's pods by its uid.
import API
import Objects

struct JobKind: StoredKind {
    init() {}
    var hasStatus: Bool { true }
    var hasGeneration: Bool { true }
    var defaultPropagation: String { "Orphan" }
    var silentPropagationWarning: String? {
        "child pods are preserved by default when jobs are deleted; set propagationPolicy=Background to remove them or "
            + "set propagationPolicy=Orphan to suppress this warning"
    }

    static let uidLabel = "batch.kubernetes.io/controller-uid"
    static let nameLabel = "batch.kubernetes.io/job-name"
    static let oldUIDLabel = "controller-uid"
    static let oldNameLabel = "job-name"

    func fill(_ write: inout WriteRequest) {
        GatedFields.dropFromTemplate(&write.object, old: nil)
        if write.object["spec", "manualSelector"] != true { makeSelector(&write.object) }
    }

    func fillUpdate(_ write: inout WriteRequest, old: JSON, subresource: String) {
        GatedFields.dropFromTemplate(&write.object, old: old)
    }

    private func makeSelector(_ job: inout JSON) {
        var labels = job["spec", "template", "metadata", "labels"]?.stringMap ?? [:]
        for label in [Self.oldNameLabel, Self.nameLabel] where labels[label] == nil { labels[label] = job.name }
        for label in [Self.oldUIDLabel, Self.uidLabel] where labels[label] == nil { labels[label] = job.uid }
        job["spec", "template", "metadata", "labels"] = JSON(labels)
        // A Job without labels gets those of its template, as defaulting would do for the stored Job.
        if job.labels.isEmpty { job["metadata", "labels"] = JSON(labels) }
        if job["spec", "selector", "matchLabels", Self.uidLabel] == nil {
            job["spec", "selector", "matchLabels", Self.uidLabel] = .string(job.uid)
        }
    }

    func warnings(_ write: WriteRequest) -> [String] {
        PodWarnings.ofName(write, use: "Pod names and hostnames")
            + JobValidation.warnings(write.object["spec"], at: "spec") + PodWarnings.ofTemplate(write)
    }

    func check(_ object: JSON, _ issues: inout Issues) { whole(object, old: nil, &issues) }

    /// Runs the checks for a new Job. As in Kubernetes, they also run on an update.
    private func whole(_ object: JSON, old: JSON?, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        selectorAsMade(object, old: old, &issues)
        JobValidation.withSelector(spec, old: old?["spec"], &issues)
        guard spec["completionMode"] == "Indexed", let count = spec["completions"]?.int, count > 0 else { return }
        let hostname = "\(object.name)-\(count - 1)"
        if !Names.dnsLabel(hostname).isEmpty {
            let text = "will not able to create pod with invalid DNS label: \(hostname)"
            issues.invalid("metadata.name", .string(object.name), text)
        }
    }

    private func selectorAsMade(_ object: JSON, old: JSON?, _ issues: inout Issues) {
        guard object["spec", "manualSelector"] != true, object["spec"]?.has("selector") == true else { return }
        let labels = object["spec", "template", "metadata", "labels"]
        let before = old?["spec", "template", "metadata", "labels"]?.stringMap
        let needsNew = before.map { $0[Self.nameLabel] != nil && $0[Self.uidLabel] != nil } ?? true
        var expected = [(Self.oldUIDLabel, object.uid), (Self.oldNameLabel, object.name)]
        if needsNew { expected += [(Self.uidLabel, object.uid), (Self.nameLabel, object.name)] }
        for (label, value) in expected {
            let path = FieldPath("spec.template.metadata.labels").key(label)
            switch labels?[label]?.string {
            case nil: issues.required(path, "must be '\(value)'")
            case value: break
            default: issues.invalid(path, labels?.sorted, "must be '\(value)'")
            }
        }
        let map = Dictionary(expected, uniquingKeysWith: { first, _ in first })
        let selector = object["spec", "selector"]
        if Selectors.isWellFormed(selector), !MatchSelector(selector).matches(map) {
            issues.invalid("spec.selector", Selectors.printed(selector), "`selector` not auto-generated")
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource == "status" { return JobStatusValidation(new, old).check(&issues) }
        whole(new, old: old, &issues)
        JobValidation.withSelector(new["spec"] ?? [:], old: old["spec"], &issues)
        let (spec, before) = (new["spec"] ?? [:], old["spec"] ?? [:])
        completions(spec, before, &issues)
        issues.immutable("spec.selector", Selectors.printed(spec["selector"]), Selectors.printed(before["selector"]))
        template(new, old, &issues)
        for member in ["completionMode", "podFailurePolicy", "backoffLimitPerIndex", "managedBy", "successPolicy"] {
            issues.immutable(FieldPath("spec")[member], spec[member], before[member])
        }
    }

    /// Checks a change of `completions`. Only an indexed Job may change it, and only to the same value as
    /// `parallelism`.
    private func completions(_ spec: JSON, _ old: JSON, _ issues: inout Issues) {
        let path: FieldPath = "spec.completions"
        guard spec["completionMode"] == "Indexed" else {
            return issues.immutable(path, spec["completions"], old["completions"])
        }
        guard spec["completions"] != old["completions"], let count = spec["completions"], !count.isNull else { return }
        if count != spec["parallelism"] {
            issues.invalid(path, count, "can only be modified in tandem with spec.parallelism")
        }
    }

    /// Checks a change of the pod template. Only labels, annotations, scheduling fields and resources may change, and
    /// only while the Job is suspended and not running. Queueing systems rely on this.
    private func template(_ new: JSON, _ old: JSON, _ issues: inout Issues) {
        let (wanted, had) = (new["spec", "template"] ?? [:], old["spec", "template"] ?? [:])
        let status = old["status"] ?? [:]
        let isSuspended = old["spec", "suspend"] == true
        let isSettled =
            status.has("startTime") && !JobConditions(status).isTrue("Suspended") || (status["active"]?.int ?? 0) > 0
        guard isSuspended, !isSettled else { return issues.immutable("spec.template", wanted, had) }
        var allowed = had
        for member in ["annotations", "labels"] { allowed["metadata", member] = wanted["metadata", member] }
        for member in ["nodeSelector", "tolerations", "schedulingGates"] {
            allowed["spec", member] = wanted["spec", member]
        }
        allowed["spec", "affinity", "nodeAffinity"] = wanted["spec", "affinity", "nodeAffinity"]
        if allowed["spec", "affinity"] == [:] { allowed["spec", "affinity"] = wanted["spec", "affinity"] }
        for list in ["containers", "initContainers"] {
            let (now, before) = (wanted["spec"]?[list: list] ?? [], allowed["spec"]?[list: list] ?? [])
            guard now.count == before.count, !now.isEmpty else { continue }
            allowed["spec", list] = .array(
                zip(now, before).map { new, old in
                    var container = old
                    if new["name"] == old["name"] { container["resources"] = new["resources"] }
                    return container
                })
        }
        issues.immutable("spec.template.spec", wanted["spec"], allowed["spec"])
    }
}

/// The conditions of a job's status.
struct JobConditions {
    private let list: [JSON]
    init(_ status: JSON) { list = status[list: "conditions"] }
    func isTrue(_ type: String) -> Bool { list.contains { $0["type"]?.string == type && $0["status"] == "True" } }
    func isFalse(_ type: String) -> Bool { list.contains { $0["type"]?.string == type && $0["status"] == "False" } }
    var isComplete: Bool { isTrue("Complete") }
    var isFailed: Bool { isTrue("Failed") }
    var isFinished: Bool { isComplete || isFailed }
}
