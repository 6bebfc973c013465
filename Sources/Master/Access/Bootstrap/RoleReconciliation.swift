// Updates a stored default role or binding: missing rules and subjects are added, those that a user added stay.
import API

package enum RoleReconciliation {
    /// Returns the stored object with the missing parts added, or nil if it needs no update.
    package static func merged(_ present: JSON, _ wanted: JSON) -> JSON? {
        if present.annotations[DefaultRoles.autoupdate] == "false" { return nil }
        // The default subjects must not get the rights of another role, to which a user has bound this name.
        if present["roleRef"] != wanted["roleRef"] { return nil }
        var object = present
        for (key, value) in wanted.labels where present.labels[key] == nil {
            object["metadata", "labels", key] = .string(value)
        }
        for (key, value) in wanted.annotations where present.annotations[key] == nil {
            object["metadata", "annotations", key] = .string(value)
        }
        // The three cases: an aggregated role, whose rules a controller maintains; a binding; an ordinary role.
        if wanted["aggregationRule"] != nil {
            if object["aggregationRule"] == nil { object["aggregationRule"] = wanted["aggregationRule"] }
        } else if wanted["roleRef"] != nil {
            object["subjects"] = subjects(present, wanted)
        } else {
            object["rules"] = rules(present, wanted)
        }
        // Keep this an `if`: `JSON` is ExpressibleByNilLiteral, so in a ternary expression `nil` would become JSON
        // null, and the caller would write an empty object.
        if object == present { return nil }
        return object
    }

    private static func rules(_ present: JSON, _ wanted: JSON) -> JSON? {
        let owned = RoleIndex.rules(present)
        let missing = (wanted["rules"]?.elements ?? []).filter {
            !PolicyRule.missing([PolicyRule($0)], owned: owned).isEmpty
        }
        return missing.isEmpty ? present["rules"] : .array((present["rules"]?.elements ?? []) + missing)
    }

    private static func subjects(_ present: JSON, _ wanted: JSON) -> JSON? {
        func key(_ subject: JSON) -> [String] {
            [subject.kind, subject["namespace"]?.string ?? "", subject["name"]?.string ?? ""]
        }
        let presentKeys = Set((present["subjects"]?.elements ?? []).map(key))
        let missing = (wanted["subjects"]?.elements ?? []).filter { !presentKeys.contains(key($0)) }
        return missing.isEmpty ? present["subjects"] : .array((present["subjects"]?.elements ?? []) + missing)
    }
}
