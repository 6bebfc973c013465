// Validation of RuntimeClasses: the container runtime handler, the pod overhead, and the nodes that support the class.
import API
import Objects

struct RuntimeClassKind: StoredKind {
    var isNamespaced: Bool { false }
    var createsOnUpdate: Bool { true }
    var allowsUnconditionalUpdate: Bool { false }

    func check(_ object: JSON, _ issues: inout Issues) {
        issues.requireName("handler", object[text: "handler"], Names.label)
        if let overhead = object["overhead", "podFixed"], !overhead.isNull {
            // The overhead follows the rules for a container's limits.
            ResourceValidation(claims: []).validateContainerResources(["limits": overhead], at: "overhead", &issues)
        }
        let scheduling = object["scheduling"] ?? [:]
        Metadata.labels(scheduling["nodeSelector"], at: "scheduling.nodeSelector", &issues)
        let path: FieldPath = "scheduling.tolerations"
        TolerationValidation.check(scheduling["tolerations"], at: path, &issues)
        var seen = Set<[JSON?]>()
        for (i, toleration) in scheduling[list: "tolerations"].enumerated() {
            let key = ["key", "operator", "value", "effect"].map { toleration[$0] }
            if !seen.insert(key).inserted { issues.duplicate(path[i], toleration) }
        }
    }

    func warnings(_ write: WriteRequest) -> [String] {
        (write.object["scheduling", "nodeSelector"]?.sortedMembers ?? []).compactMap { label in
            PodWarnings.deprecatedLabels[label.key].map { "scheduling.nodeSelector: \($0)" }
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        check(new, &issues)
        issues.immutable("handler", new["handler"], old["handler"])
    }
}
