// Validation and update rules of Jobs. The server generates the selector, which matches the Job's pods by its uid.
import API
import Objects

struct JobKind: StoredKind {
    var hasStatus: Bool { true }
    var hasGeneration: Bool { true }
    var defaultPropagation: String { "Orphan" }
    var defaultPropagationWarning: String? {
        "child pods are preserved by default when jobs are deleted; set propagationPolicy=Background to remove them or "
            + "set propagationPolicy=Orphan to suppress this warning"
    }

    static let uidLabel = "batch.kubernetes.io/controller-uid"
    static let nameLabel = "batch.kubernetes.io/job-name"
    static let legacyUIDLabel = "controller-uid"
    static let legacyNameLabel = "job-name"

    func prepareNewObject(_ write: inout WriteRequest) {
        GatedFields.dropFromTemplate(&write.object, old: nil)
        if write.object["spec", "manualSelector"] != true {
            generateSelector(&write.object, bringsLabels: write.bringsLabels)
        }
    }

    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        GatedFields.dropFromTemplate(&write.object, old: old)
    }

    /// Labels the pod template with the Job's name and uid, and selects pods by the uid. Existing values are kept.
    private func generateSelector(_ job: inout JSON, bringsLabels: Bool) {
        var labels = job["spec", "template", "metadata", "labels"]?.stringMap ?? [:]
        for label in [Self.legacyNameLabel, Self.nameLabel] where labels[label] == nil { labels[label] = job.name }
        for label in [Self.legacyUIDLabel, Self.uidLabel] where labels[label] == nil { labels[label] = job.uid }
        job["spec", "template", "metadata", "labels"] = JSON(labels)
        // Defaulting gave a Job without labels those of its template. It gets the generated ones too.
        if !bringsLabels || job.labels.isEmpty { job["metadata", "labels"] = JSON(labels.merging(job.labels) { $1 }) }
        if job["spec", "selector", "matchLabels", Self.uidLabel] == nil {
            job["spec", "selector", "matchLabels", Self.uidLabel] = .string(job.uid)
        }
    }

    func warnings(_ write: WriteRequest) -> [String] {
        PodWarnings.forName(write, use: "Pod names and hostnames")
            + JobValidation.warnings(write, at: "spec") + PodWarnings.forTemplate(write)
    }

    func check(_ object: JSON, _ issues: inout Issues) { validateJob(object, old: nil, &issues) }

    /// Runs the checks for a new Job. As in Kubernetes, they also run on an update.
    private func validateJob(_ object: JSON, old: JSON?, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        validateGeneratedSelector(object, old: old, &issues)
        JobValidation.validateSpecAndSelector(spec, old: old?["spec"], &issues)
        guard spec["completionMode"] == "Indexed", let count = spec["completions"]?.int, count > 0 else { return }
        let hostname = "\(object.name)-\(count - 1)"
        if !Names.dnsLabel(hostname).isEmpty {
            let detail = "will not able to create pod with invalid DNS label: \(hostname)"
            issues.invalid("metadata.name", .string(object.name), detail)
        }
    }

    /// Unless `manualSelector` is set, the labels and the selector must agree with those of `generateSelector`.
    private func validateGeneratedSelector(_ object: JSON, old: JSON?, _ issues: inout Issues) {
        guard object["spec", "manualSelector"] != true, object["spec"]?.has("selector") == true else { return }
        let labels = object["spec", "template", "metadata", "labels"]
        let oldLabels = old?["spec", "template", "metadata", "labels"]?.stringMap
        // A stored Job that predates the `batch.kubernetes.io/` labels need not have them.
        let requiresPrefixedLabels = oldLabels.map { $0[Self.nameLabel] != nil && $0[Self.uidLabel] != nil } ?? true
        var expected = [(Self.legacyUIDLabel, object.uid), (Self.legacyNameLabel, object.name)]
        if requiresPrefixedLabels { expected += [(Self.uidLabel, object.uid), (Self.nameLabel, object.name)] }
        for (label, value) in expected {
            let path = FieldPath("spec.template.metadata.labels").key(label)
            switch labels?[label]?.string {
            case nil: issues.required(path, "must be '\(value)'")
            case value: break
            default: issues.invalid(path, labels?.sorted, "must be '\(value)'")
            }
        }
        let expectedLabels = Dictionary(expected, uniquingKeysWith: { first, _ in first })
        let selector = object["spec", "selector"]
        if Selectors.isWellFormed(selector), !MatchSelector(selector).matches(expectedLabels) {
            issues.invalid("spec.selector", Selectors.printed(selector), "`selector` not auto-generated")
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource == "status" { return JobStatusValidation(new, old).check(&issues) }
        validateJob(new, old: old, &issues)
        // `validateJob` has run this check already. Kubernetes runs it twice too, and so repeats its errors.
        JobValidation.validateSpecAndSelector(new["spec"] ?? [:], old: old["spec"], &issues)
        let (spec, oldSpec) = (new["spec"] ?? [:], old["spec"] ?? [:])
        validateCompletionsUpdate(spec, oldSpec, &issues)
        issues.immutable("spec.selector", Selectors.printed(spec["selector"]), Selectors.printed(oldSpec["selector"]))
        validateTemplateUpdate(new, old, &issues)
        for field in ["completionMode", "podFailurePolicy", "backoffLimitPerIndex", "managedBy", "successPolicy"] {
            issues.immutable(FieldPath("spec")[field], spec[field], oldSpec[field])
        }
    }

    /// Checks a change of `completions`. Only an indexed Job may change it, and only to the same value as
    /// `parallelism`.
    private func validateCompletionsUpdate(_ spec: JSON, _ old: JSON, _ issues: inout Issues) {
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
    private func validateTemplateUpdate(_ new: JSON, _ old: JSON, _ issues: inout Issues) {
        let (newTemplate, oldTemplate) = (new["spec", "template"] ?? [:], old["spec", "template"] ?? [:])
        let status = old["status"] ?? [:]
        let isSuspended = old["spec", "suspend"] == true
        let hasStarted = status.has("startTime") && !JobConditions(status).isTrue("Suspended")
        let isRunning = hasStarted || (status["active"]?.int ?? 0) > 0
        guard isSuspended, !isRunning else { return issues.immutable("spec.template", newTemplate, oldTemplate) }
        // Copy the fields that may change into the old template. Any remaining difference is forbidden.
        var allowedTemplate = oldTemplate
        for field in ["annotations", "labels"] { allowedTemplate["metadata", field] = newTemplate["metadata", field] }
        for field in ["nodeSelector", "tolerations", "schedulingGates"] {
            allowedTemplate["spec", field] = newTemplate["spec", field]
        }
        allowedTemplate["spec", "affinity"] = AffinityValidation.replacingNodeAffinity(
            of: oldTemplate["spec", "affinity"], from: newTemplate["spec", "affinity"])
        for list in ["containers", "initContainers"] {
            let (newContainers, oldContainers) = (
                newTemplate["spec"]?[list: list] ?? [], allowedTemplate["spec"]?[list: list] ?? []
            )
            guard newContainers.count == oldContainers.count, !newContainers.isEmpty else { continue }
            allowedTemplate["spec", list] = .array(
                zip(newContainers, oldContainers).map { new, old in
                    var container = old
                    if new["name"] == old["name"] { container["resources"] = new["resources"] }
                    return container
                })
        }
        issues.immutable("spec.template.spec", newTemplate["spec"], allowedTemplate["spec"])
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
