// Validation of StorageClasses and VolumeAttributesClasses. A class's parameters are immutable, because existing
// volumes were created with them.
import API
import Objects

struct StorageClassKind: StoredKind {
    var isNamespaced: Bool { false }
    var deleteReturnsObject: Bool { true }

    func check(_ object: JSON, _ issues: inout Issues) {
        ClassParameters.validateDriverName(object[text: "provisioner"], at: "provisioner", &issues)
        ClassParameters.check(object["parameters"], at: "parameters", &issues)
        if object["reclaimPolicy"] != "" {
            issues.oneOf("reclaimPolicy", object["reclaimPolicy"], ["Delete", "Retain"])
        }
        issues.requireOneOf(object, "volumeBindingMode", ["Immediate", "WaitForFirstConsumer"], at: .root)
        // Kubernetes calls an empty term a duplicate too. The order of keys and of values means nothing.
        var terms: Set<[String: Set<JSON>]> = [[:]]
        for (i, term) in object[list: "allowedTopologies"].enumerated() {
            var valuesByKey: [String: Set<JSON>] = [:]
            for requirement in term[list: "matchLabelExpressions"] {
                valuesByKey[requirement[text: "key"]] = Set(requirement[list: "values"])
            }
            if !terms.insert(valuesByKey).inserted {
                issues.duplicate(FieldPath("allowedTopologies")[i]["matchLabelExpressions"], "")
            }
            validateTopologyTerm(term, at: FieldPath("allowedTopologies")[i], &issues)
        }
    }

    private func validateTopologyTerm(_ term: JSON, at path: FieldPath, _ issues: inout Issues) {
        var keys = Set<String>()
        for (i, requirement) in term[list: "matchLabelExpressions"].enumerated() {
            let requirementPath = path["matchLabelExpressions"][i]
            let values = requirement[list: "values"]
            if values.isEmpty { issues.required(requirementPath["values"]) }
            var seen = Set<JSON>()
            for (j, value) in values.enumerated() where !seen.insert(value).inserted {
                issues.duplicate(requirementPath["values"][j], value)
            }
            let key = requirement[text: "key"]
            // `invalid` adds one error per problem in the list, so none for a valid value.
            issues.invalid(requirementPath["key"], .string(key), Names.qualifiedName(key))
            if !keys.insert(key).inserted { issues.duplicate(requirementPath["key"], .string(key)) }
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        issues.addNewFaults(of: new, since: old, check)
        for field in ["parameters", "provisioner", "reclaimPolicy", "volumeBindingMode"] {
            issues.immutable(FieldPath(field), new[field], old[field])
        }
    }

    func warnings(_ write: WriteRequest) -> [String] {
        var warnings: [String] = []
        for (i, term) in write.object[list: "allowedTopologies"].enumerated() {
            for (j, requirement) in term[list: "matchLabelExpressions"].enumerated() {
                guard let advice = PodWarnings.deprecatedLabels[requirement[text: "key"]] else { continue }
                warnings.append("allowedTopologies[\(i)].matchLabelExpressions[\(j)].key: \(advice)")
            }
        }
        return warnings
    }
}

struct VolumeAttributesClassKind: StoredKind {
    var isNamespaced: Bool { false }
    var deleteReturnsObject: Bool { true }

    func check(_ object: JSON, _ issues: inout Issues) {
        ClassParameters.validateDriverName(object[text: "driverName"], at: "driverName", &issues)
        ClassParameters.check(object["parameters"], at: "parameters", &issues)
        if object["parameters"]?.object?.isEmpty ?? true {
            issues.required("parameters", "must contain at least one key/value pair")
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        for field in ["driverName", "parameters"] where new[field] != old[field] {
            issues.forbidden(FieldPath(field), "updates to \(field) are forbidden.")
        }
        check(new, &issues)
    }
}

/// Checks that StorageClasses and VolumeAttributesClasses share.
enum ClassParameters {
    static let countMax = 512
    static let bytesMax = 256 * 1024

    static func validateDriverName(_ name: String, at path: FieldPath, _ issues: inout Issues) {
        if name.isEmpty { return issues.required(path) }
        issues.invalid(path, .string(name.lowercased()), Names.qualifiedName(name.lowercased()))
    }

    static func check(_ parameters: JSON?, at path: FieldPath, _ issues: inout Issues) {
        let members = parameters?.object?.members ?? []
        // As in Kubernetes, too many entries are reported as "too long", with the count in place of a size.
        if members.count > countMax { return issues.tooLong(path, bytesMax: countMax) }
        if members.contains(where: \.key.isEmpty) { issues.invalid(path, "", "field can not be empty.") }
        let bytes = members.reduce(0) { $0 + $1.key.utf8.count + ($1.value.string?.utf8.count ?? 0) }
        if bytes > bytesMax { issues.tooLong(path, bytesMax: bytesMax) }
    }
}
