// Validation and update rules of three small kinds: ServiceAccount, Lease and PriorityClass.
import API
import Objects

package struct ServiceAccountKind: StoredKind {
    package init() {}
    package var deleteReturnsObject: Bool { true }
    /// The annotation that restricts pods to the Secrets that their ServiceAccount lists.
    package static let enforceMountableSecretsAnnotation = "kubernetes.io/enforce-mountable-secrets"

    package func prepareNewObject(_ write: inout WriteRequest) { reduceSecretsToNames(&write.object) }

    package func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        reduceSecretsToNames(&write.object)
    }

    /// Reduces each Secret reference to its name, because the Secrets are in the account's namespace.
    private func reduceSecretsToNames(_ account: inout JSON) {
        guard let secrets = account["secrets"]?.array else { return }
        account["secrets"] = .array(
            secrets.map { secret in secret[text: "name"].isEmpty ? [:] : ["name": secret["name"] ?? ""] })
    }

    package func warnings(_ write: WriteRequest) -> [String] {
        guard write.object.annotations[Self.enforceMountableSecretsAnnotation] != nil,
            write.old?.annotations[Self.enforceMountableSecretsAnnotation] == nil
        else {
            return []
        }
        return [
            "metadata.annotations[\(Self.enforceMountableSecretsAnnotation)]: deprecated in v1.32+; "
                + "prefer separate namespaces to isolate access to mounted secrets"
        ]
    }
}

struct LeaseKind: StoredKind {
    var createsOnUpdate: Bool { true }
    /// An update must name the version that it replaces, or a client could take the Lease from its holder.
    var allowsUnconditionalUpdate: Bool { false }
    func requiresQualifiedFinalizers(of object: JSON) -> Bool { false }

    func prepareNewObject(_ write: inout WriteRequest) { dropCoordinatedElectionFields(&write.object) }

    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        dropCoordinatedElectionFields(&write.object)
    }

    /// Drops the fields of coordinated leader election, a feature that is disabled.
    private func dropCoordinatedElectionFields(_ lease: inout JSON) {
        for field in ["strategy", "preferredHolder"] { lease.setValue(nil, at: ["spec", field]) }
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        let path: FieldPath = "spec"
        if let seconds = object["spec", "leaseDurationSeconds"]?.int, seconds <= 0 {
            issues.invalid(path["leaseDurationSeconds"], .int(seconds), "must be greater than 0")
        }
        if let count = object["spec", "leaseTransitions"]?.int, count < 0 {
            issues.invalid(path["leaseTransitions"], .int(count), "must be greater than or equal to 0")
        }
    }
}

package struct PriorityClassKind: StoredKind {
    package init() {}
    package var isNamespaced: Bool { false }
    package var hasGeneration: Bool { true }
    /// The generation stays 1: only descriptive fields can be changed.
    package func changesGeneration(_ new: JSON, _ old: JSON) -> Bool { false }
    static let userPriorityMax: Int64 = 1_000_000_000
    package static let systemPriorities: [String: Int64] = [
        "system-node-critical": 2_000_001_000, "system-cluster-critical": 2_000_000_000
    ]

    package func check(_ object: JSON, _ issues: inout Issues) {
        let value = object["value"]?.int ?? 0
        if object.name.hasPrefix("system-") {
            if let problem = Self.problem(ofSystemClass: object, value) {
                let detail = "priority class names with 'system-' prefix are reserved for system use only. error: "
                issues.forbidden("metadata.name", detail + problem)
            }
        } else if value > Self.userPriorityMax {
            issues.forbidden("value", "maximum allowed value of a user defined priority is \(Self.userPriorityMax)")
        }
        if object.has("preemptionPolicy") {
            issues.requireOneOf(object, "preemptionPolicy", ["PreemptLowerPriority", "Never"], at: .root)
        }
    }

    private static func problem(ofSystemClass object: JSON, _ value: Int64) -> String? {
        guard let expectedValue = systemPriorities[object.name] else {
            return "\(object.name) is not a known system priority class"
        }
        if expectedValue != value { return "value of \(object.name) PriorityClass must be \(expectedValue)" }
        return object["globalDefault"] == true ? "globalDefault of \(object.name) PriorityClass must be false" : nil
    }

    package func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if (new["value"]?.int ?? 0) != (old["value"]?.int ?? 0) {
            issues.forbidden("value", "may not be changed in an update.")
        }
        issues.immutable("preemptionPolicy", new["preemptionPolicy"], old["preemptionPolicy"])
    }
}
