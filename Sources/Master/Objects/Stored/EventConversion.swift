// Converts Events between `v1` and `events.k8s.io/v1`, which name some fields differently. The `v1` form is stored. No
// I/O.
import API
import KVCore

package enum EventConversion {
    package static let group = "events.k8s.io"
    private static let fieldNames: [(core: String, events: String)] = [
        ("message", "note"), ("involvedObject", "regarding"), ("reportingComponent", "reportingController"),
        ("count", "deprecatedCount"),
        ("firstTimestamp", "deprecatedFirstTimestamp"), ("lastTimestamp", "deprecatedLastTimestamp"),
        ("source", "deprecatedSource")
    ]

    static func fromCore(_ object: JSON) -> JSON {
        renamed(object) { key in fieldNames.first { $0.core == key }?.events }
    }
    static func toCore(_ object: JSON) -> JSON {
        renamed(object) { key in fieldNames.first { $0.events == key }?.core }
    }

    private static func renamed(_ object: JSON, _ name: (String) -> String?) -> JSON {
        let members = (object.object ?? [:]).map { JSONObject.Member(key: name($0.key) ?? $0.key, value: $0.value) }
        return .object(JSONObject(uniqueMembers: members))
    }
}

extension ResourceSchema {
    /// Whether a stored object can be served unparsed in this version.
    package func isServedAsStored(_ object: StoredObject) -> Bool {
        // `custom` is nil for a built-in kind. A custom resource needs no parsing if a webhook has converted it, or if
        // it needs no pruning or defaulting under the present CRD (`isCurrent`).
        guard let custom else { return !StoredForm.isConverted(kind) }
        return object.isConverted || custom.isCurrent(object.revision.rawValue)
    }
}
