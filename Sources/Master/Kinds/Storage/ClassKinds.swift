// Validation of StorageClasses and VolumeAttributesClasses. A class's parameters are immutable, because existing
// volumes were created with them.
import API
import Objects

struct StorageClassKind: StoredKind {
    init() {}
    var isNamespaced: Bool { false }
    var deleteReturnsObject: Bool { true }

    func check(_ object: JSON, _ issues: inout Issues) {
        ClassParameters.driver(object[text: "provisioner"], at: "provisioner", &issues)
        ClassParameters.check(object["parameters"], at: "parameters", &issues)
        issues.oneOf("reclaimPolicy", object["reclaimPolicy"], ["Delete", "Retain"])
        issues.needOneOf(object, "volumeBindingMode", ["Immediate", "WaitForFirstConsumer"], at: .root)
        for (i, term) in object[list: "allowedTopologies"].enumerated() {
            topology(term, at: FieldPath("allowedTopologies")[i], &issues)
        }
    }

    private func topology(_ term: JSON, at path: FieldPath, _ issues: inout Issues) {
        var keys = Set<String>()
        for (i, requirement) in term[list: "matchLabelExpressions"].enumerated() {
            let here = path["matchLabelExpressions"][i]
            let values = requirement[list: "values"]
            if values.isEmpty { issues.required(here["values"]) }
            var seen = Set<JSON>()
            for (j, value) in values.enumerated() where !seen.insert(value).inserted {
                issues.duplicate(here["values"][j], value)
            }
            let key = requirement[text: "key"]
            issues.invalid(here["key"], .string(key), Names.qualifiedName(key))
            if !keys.insert(key).inserted { issues.duplicate(here["key"], .string(key)) }
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        for member in ["parameters", "provisioner", "reclaimPolicy", "volumeBindingMode"] {
            issues.immutable(FieldPath(member), new[member], old[member])
        }
    }
}

struct VolumeAttributesClassKind: StoredKind {
    init() {}
    var isNamespaced: Bool { false }
    var deleteReturnsObject: Bool { true }

    func check(_ object: JSON, _ issues: inout Issues) {
        ClassParameters.driver(object[text: "driverName"], at: "driverName", &issues)
        ClassParameters.check(object["parameters"], at: "parameters", &issues)
        if object["parameters"]?.object?.isEmpty ?? true {
            issues.required("parameters", "must contain at least one key/value pair")
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        for member in ["driverName", "parameters"] where new[member] != old[member] {
            issues.forbidden(FieldPath(member), "updates to \(member) are forbidden.")
        }
        check(new, &issues)
    }
}

enum ClassParameters {
    static let countMax = 512
    static let bytesMax = 256 * 1024

    static func driver(_ name: String, at path: FieldPath, _ issues: inout Issues) {
        if name.isEmpty { return issues.required(path) }
        issues.invalid(path, .string(name.lowercased()), Names.qualifiedName(name.lowercased()))
    }

    static func check(_ parameters: JSON?, at path: FieldPath, _ issues: inout Issues) {
        let members = parameters?.object?.members ?? []
        if members.count > countMax { return issues.tooLong(path, bytesMax: countMax) }
        if members.contains(where: \.key.isEmpty) { issues.invalid(path, "", "field can not be empty.") }
        let bytes = members.reduce(0) { $0 + $1.key.utf8.count + ($1.value.string?.utf8.count ?? 0) }
        if bytes > bytesMax { issues.tooLong(path, bytesMax: bytesMax) }
    }
}
