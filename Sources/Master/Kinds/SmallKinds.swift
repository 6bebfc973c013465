// Validation and update rules of three small kinds: ServiceAccount, Lease and PriorityClass.
import API
import Objects

package struct ServiceAccountKind: StoredKind {
    package init() {}
    package var deleteReturnsObject: Bool { true }
    /// The annotation that restricts pods to the Secrets that their ServiceAccount lists.
    package static let mountable = "kubernetes.io/enforce-mountable-secrets"

    package func fill(_ write: inout WriteRequest) { keepNames(&write.object) }

    package func fillUpdate(_ write: inout WriteRequest, old: JSON, subresource: String) { keepNames(&write.object) }

    /// Reduces each Secret reference to its name, because the Secrets are in the account's namespace.
    private func keepNames(_ account: inout JSON) {
        guard let secrets = account["secrets"]?.array else { return }
        account["secrets"] = .array(
            secrets.map { secret in secret[text: "name"].isEmpty ? [:] : ["name": secret["name"] ?? ""] })
    }

    package func warnings(_ write: WriteRequest) -> [String] {
        guard write.object.annotations[Self.mountable] != nil, write.old?.annotations[Self.mountable] == nil else {
            return []
        }
        return [
            "metadata.annotations[\(Self.mountable)]: deprecated in v1.32+; prefer separate namespaces to isolate "
                + "access to mounted secrets"
        ]
    }
}

struct LeaseKind: StoredKind {
    init() {}
    var createsOnUpdate: Bool { true }
    /// An update must name the version that it replaces, or a client could take the Lease from its holder.
    var allowsUnconditionalUpdate: Bool { false }
    func requiresQualifiedFinalizers(of object: JSON) -> Bool { false }

    func fill(_ write: inout WriteRequest) { dropElection(&write.object) }

    func fillUpdate(_ write: inout WriteRequest, old: JSON, subresource: String) { dropElection(&write.object) }

    /// Drops the fields of coordinated leader election, a feature that is disabled.
    private func dropElection(_ lease: inout JSON) {
        for member in ["strategy", "preferredHolder"] { lease.setValue(nil, at: ["spec", member]) }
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
    static let userMax: Int64 = 1_000_000_000
    package static let system: [String: Int64] = [
        "system-node-critical": 2_000_001_000, "system-cluster-critical": 2_000_000_000
    ]

    package func check(_ object: JSON, _ issues: inout Issues) {
        let value = object["value"]?.int ?? 0
        if object.name.hasPrefix("system-") {
            if let problem = Self.problem(ofSystemClass: object, value) {
                let text = "priority class names with 'system-' prefix are reserved for system use only. error: "
                issues.forbidden("metadata.name", text + problem)
            }
        } else if value > Self.userMax {
            issues.forbidden("value", "maximum allowed value of a user defined priority is \(Self.userMax)")
        }
        if object.has("preemptionPolicy") {
            issues.needOneOf(object, "preemptionPolicy", ["PreemptLowerPriority", "Never"], at: .root)
        }
    }

    private static func problem(ofSystemClass object: JSON, _ value: Int64) -> String? {
        guard let known = system[object.name] else { return "\(object.name) is not a known system priority class" }
        if known != value { return "value of \(object.name) PriorityClass must be \(known)" }
        return object["globalDefault"] == true ? "globalDefault of \(object.name) PriorityClass must be false" : nil
    }

    package func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if new["value"]?.int ?? 0 != old["value"]?.int ?? 0 {
            issues.forbidden("value", "may not be changed in an update.")
        }
        issues.immutable("preemptionPolicy", new["preemptionPolicy"], old["preemptionPolicy"])
    }
}
