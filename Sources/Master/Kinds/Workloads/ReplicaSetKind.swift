// Validation of ReplicaSets and ReplicationControllers.
import API
import Objects

struct ReplicaSetKind: StoredKind {
    var hasStatus: Bool { true }
    var hasGeneration: Bool { true }
    /// The status counters that must not be negative.
    static let counts = [
        "replicas", "fullyLabeledReplicas", "readyReplicas", "availableReplicas", "observedGeneration"
    ]
    /// The status counters that must not exceed `status.replicas`.
    static let bounded = ["fullyLabeledReplicas", "readyReplicas", "availableReplicas"]

    func prepareNewObject(_ write: inout WriteRequest) {
        write.object["status"] = ["replicas": 0]
        GatedFields.dropFromTemplate(&write.object, old: nil)
    }

    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        GatedFields.dropFromTemplate(&write.object, old: old)
    }

    func warnings(_ write: WriteRequest) -> [String] {
        PodWarnings.forName(write, use: "Pod names and hostnames") + PodWarnings.forTemplate(write)
    }

    func check(_ object: JSON, _ issues: inout Issues) { validateSpec(object["spec"] ?? [:], old: nil, &issues) }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource == "status" {
            return WorkloadValidation.validateStatusCounters(
                new["status"], all: Self.counts + ["terminatingReplicas"], bounded: Self.bounded, &issues)
        }
        validateSpec(new["spec"] ?? [:], old: old["spec"], &issues)
        issues.immutable(
            "spec.selector", Selectors.printed(new["spec", "selector"]), Selectors.printed(old["spec", "selector"]))
    }

    private func validateSpec(_ spec: JSON, old: JSON?, _ issues: inout Issues) {
        issues.nonNegative("spec.replicas", spec["replicas"])
        issues.nonNegative("spec.minReadySeconds", spec["minReadySeconds"])
        // Kubernetes' message says "deployment" for a ReplicaSet too.
        WorkloadValidation.validateSelectorAndTemplate(spec, old: old, kind: "deployment", &issues)
    }
}

struct ReplicationControllerKind: StoredKind {
    var hasStatus: Bool { true }
    var hasGeneration: Bool { true }
    var defaultPropagation: String { "Orphan" }

    func prepareNewObject(_ write: inout WriteRequest) {
        write.object["status"] = ["replicas": 0]
        GatedFields.dropFromTemplate(&write.object, old: nil)
    }

    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        GatedFields.dropFromTemplate(&write.object, old: old)
    }

    func warnings(_ write: WriteRequest) -> [String] {
        PodWarnings.forName(write, use: "Pod names and hostnames") + PodWarnings.forTemplate(write)
    }

    func check(_ object: JSON, _ issues: inout Issues) { validateSpec(object["spec"] ?? [:], old: nil, &issues) }

    private func validateSpec(_ spec: JSON, old: JSON?, _ issues: inout Issues) {
        issues.nonNegative("spec.minReadySeconds", spec["minReadySeconds"])
        let selector = spec["selector"]?.stringMap ?? [:]
        if selector.isEmpty { issues.required("spec.selector") }
        issues.nonNegative("spec.replicas", spec["replicas"])
        guard let template = spec["template"], !template.isNull else { return issues.required("spec.template") }
        let labels = template["metadata", "labels"]
        let templateLabels = labels?.stringMap ?? [:]
        if !selector.allSatisfy({ templateLabels[$0.key] == $0.value }) {
            issues.invalid(
                "spec.template.metadata.labels", labels?.sorted, "`selector` does not match template `labels`")
        }
        WorkloadValidation.validateTemplate(spec, old: old, owner: "ReplicationController", &issues)
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource == "status" {
            return WorkloadValidation.validateStatusCounters(
                new["status"], all: ReplicaSetKind.counts, bounded: ReplicaSetKind.bounded, &issues)
        }
        validateSpec(new["spec"] ?? [:], old: old["spec"], &issues)
    }
}
