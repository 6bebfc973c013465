// Validation of ReplicaSets and ReplicationControllers.
import API
import Objects

struct ReplicaSetKind: StoredKind {
    init() {}
    var hasStatus: Bool { true }
    var hasGeneration: Bool { true }
    static let counts = [
        "replicas", "fullyLabeledReplicas", "readyReplicas", "availableReplicas", "observedGeneration"
    ]
    static let bounded = ["fullyLabeledReplicas", "readyReplicas", "availableReplicas"]

    func fill(_ write: inout WriteRequest) {
        write.object["status"] = ["replicas": 0]
        GatedFields.dropFromTemplate(&write.object, old: nil)
    }

    func fillUpdate(_ write: inout WriteRequest, old: JSON, subresource: String) {
        GatedFields.dropFromTemplate(&write.object, old: old)
    }

    func warnings(_ write: WriteRequest) -> [String] {
        PodWarnings.ofName(write, use: "Pod names and hostnames") + PodWarnings.ofTemplate(write)
    }

    func check(_ object: JSON, _ issues: inout Issues) { spec(object["spec"] ?? [:], old: nil, &issues) }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource == "status" {
            return WorkloadValidation.counts(new["status"], all: Self.counts, bounded: Self.bounded, &issues)
        }
        spec(new["spec"] ?? [:], old: old["spec"], &issues)
        issues.immutable(
            "spec.selector", Selectors.printed(new["spec", "selector"]), Selectors.printed(old["spec", "selector"]))
    }

    private func spec(_ spec: JSON, old: JSON?, _ issues: inout Issues) {
        issues.nonNegative("spec.replicas", spec["replicas"])
        issues.nonNegative("spec.minReadySeconds", spec["minReadySeconds"])
        WorkloadValidation.selectorAndTemplate(spec, old: old, kind: "deployment", &issues)
    }
}

struct ReplicationControllerKind: StoredKind {
    init() {}
    var hasStatus: Bool { true }
    var hasGeneration: Bool { true }
    var defaultPropagation: String { "Orphan" }

    func fill(_ write: inout WriteRequest) {
        write.object["status"] = ["replicas": 0]
        GatedFields.dropFromTemplate(&write.object, old: nil)
    }

    func fillUpdate(_ write: inout WriteRequest, old: JSON, subresource: String) {
        GatedFields.dropFromTemplate(&write.object, old: old)
    }

    func warnings(_ write: WriteRequest) -> [String] {
        PodWarnings.ofName(write, use: "Pod names and hostnames") + PodWarnings.ofTemplate(write)
    }

    func check(_ object: JSON, _ issues: inout Issues) { spec(object["spec"] ?? [:], old: nil, &issues) }

    private func spec(_ spec: JSON, old: JSON?, _ issues: inout Issues) {
        issues.nonNegative("spec.minReadySeconds", spec["minReadySeconds"])
        let selector = spec["selector"]?.stringMap ?? [:]
        if selector.isEmpty { issues.required("spec.selector") }
        issues.nonNegative("spec.replicas", spec["replicas"])
        guard let template = spec["template"], !template.isNull else { return issues.required("spec.template") }
        let labels = template["metadata", "labels"]
        let has = labels?.stringMap ?? [:]
        if !selector.allSatisfy({ has[$0.key] == $0.value }) {
            issues.invalid(
                "spec.template.metadata.labels", labels?.sorted, "`selector` does not match template `labels`")
        }
        WorkloadValidation.template(spec, old: old, owner: "ReplicationController", &issues)
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource == "status" {
            return WorkloadValidation.counts(
                new["status"], all: ReplicaSetKind.counts, bounded: ReplicaSetKind.bounded, &issues)
        }
        spec(new["spec"] ?? [:], old: old["spec"], &issues)
    }
}
