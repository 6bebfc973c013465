// Parses and validates the resource names in an encryption configuration, such as `secrets` and `deployments.apps`. The
// wildcards are `*.apps` for one group, `*.` for the core group and `*.*` for all groups. No I/O.
import API

enum EncryptedResources {
    struct Name: Hashable {
        var resource: String
        var group: String

        /// Parses `resource.group`, splitting at the first dot.
        init(_ text: String) {
            let parts = text.split(separator: ".", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
            resource = parts.first ?? ""
            group = parts.count == 2 ? parts[1] : ""
        }

        var isEverything: Bool { resource == "*" && group == "*" }

        /// The name in the notation of the configuration file.
        var text: String { group.isEmpty && resource != "*" ? resource : "\(resource).\(group)" }
    }

    static func validate(_ names: [String], at path: FieldPath, _ issues: inout Issues) {
        if names.isEmpty { issues.required(path, "at least one \(path.text) is required") }
        let list = JSON.array(names.map { .string($0) })
        let parsed = names.map { Name($0) }, distinct = Set(parsed)
        if distinct.count < parsed.count {
            issues.invalid(path, list, "the same resource cannot be specified multiple times")
        }
        if distinct.contains(where: { $0.resource == "*" && covers($0, another: distinct) }) {
            issues.invalid(
                path, list,
                "using overlapping resources such as 'secrets' and '*.' in the same resource list is not allowed as "
                    + "they will be masked")
        }
        for (index, name) in names.enumerated() {
            if let problem = problem(name) { issues.invalid(path[index], .string(name), problem) }
        }
    }

    /// Whether the wildcard also matches another one of `names`.
    private static func covers(_ wildcard: Name, another names: Set<Name>) -> Bool {
        names.contains { $0 != wildcard && (wildcard.isEverything || $0.group == wildcard.group) }
    }

    private static func problem(_ name: String) -> String? {
        if name.lowercased() != name { return "resource name should not contain capital letters" }
        if name == "*" {
            return "use '*.' to encrypt all the resources from core API group or *.* to encrypt all resources"
        }
        if ["apiserveripinfo", "serviceipallocations", "servicenodeportallocations"].contains(name) {
            return "resources which do not have REST API/s cannot be encrypted"
        }
        let parsed = Name(name)
        if parsed.group == "events.k8s.io" {
            return "'*.events.k8s.io' objects are stored using the 'events' API group in etcd. "
                + "Use 'events' instead in the config file"
        }
        if parsed.group == "extensions" {
            return "'extensions' group has been removed and cannot be used for encryption"
        }
        if parsed.group == "*" && parsed.resource != "*" {
            return "encrypting the same resource across groups is not supported"
        }
        return nil
    }
}

extension EncryptionConfiguration {
    /// Returns the prefix of the storage keys of a resource's objects.
    static func storePrefix(_ resource: String) -> String {
        let name = EncryptedResources.Name(resource)
        if name.isEverything { return "/registry/" }
        let group = "/registry/\(name.group.isEmpty ? "core" : name.group)/"
        return name.resource == "*" ? group : "\(group)\(name.resource)/"
    }

    /// Returns an error for the first resource that an earlier wildcard already covers, or nil if there is no such
    /// resource.
    static func maskingProblem(_ entries: [Entry]) -> Problem? {
        var seen: Set<EncryptedResources.Name> = []
        for name in entries.flatMap(\.resources).map({ EncryptedResources.Name($0) }) {
            for rule in [EncryptedResources.Name("*.\(name.group)"), EncryptedResources.Name("*.*")]
            where seen.contains(rule) {
                return Problem(
                    description: "error while building transformers: resource \(Go.quote(name.text)) is masked by "
                        + "earlier rule \(Go.quote(rule.text))")
            }
            seen.insert(name)
        }
        return nil
    }
}
