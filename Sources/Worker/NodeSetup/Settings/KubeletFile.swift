// Translates a KubeletConfiguration file into flags of `tern worker`, so that there is only one list of settings.
// Command-line flags come later and so take precedence. Unsupported fields are reported by name, and a value of the
// wrong type is an error. No I/O.
import API
import NodeHost

package struct KubeletFile: Sendable {
    /// The flag to which one field of the file is translated.
    package struct Setting: Sendable, Hashable {
        package var field: String
        /// The flag's name, without dashes.
        package var flag: String
        /// The flag's value; nil if it has none.
        package var value: String?

        package var argument: String { value.map { "--\(flag)=\($0)" } ?? "--\(flag)" }
    }

    package private(set) var settings: [Setting] = []
    /// The fields that are set in the file but that Tern ignores.
    package private(set) var ignoredFields: [String] = []

    package init(_ json: JSON) throws(WorkerError) {
        guard json.kind == "KubeletConfiguration", json.apiVersion == "kubelet.config.k8s.io/v1beta1" else {
            throw WorkerError("this is no KubeletConfiguration of kubelet.config.k8s.io/v1beta1")
        }
        try read(json, below: "")
        // Both fields map to the same flag, and serial pulls win.
        if json["serializeImagePulls"] == true { settings.removeAll { $0.field == "maxParallelImagePulls" } }
    }

    /// Translates the members of an object. `path` is empty at the top level, and otherwise ends with a dot.
    private mutating func read(_ json: JSON, below path: String) throws(WorkerError) {
        for member in json.object?.members ?? [] where path != "" || !["kind", "apiVersion"].contains(member.key) {
            let field = path + member.key
            // `KubeletFields.all` has the known fields by dotted path, such as `authorization.mode`. An object that
            // only groups known fields is not listed itself, and is read recursively.
            if let known = KubeletFields.all[field] {
                try translate(field, member.value, known)
            } else if member.value.object != nil, KubeletFields.all.keys.contains(where: { $0.hasPrefix(field + ".") })
            {
                try read(member.value, below: field + ".")
            } else if !member.value.isNull {
                // The field is unknown: misspelt, or from a later Kubernetes release.
                ignoredFields.append(field)
            }
        }
    }

    private mutating func translate(_ field: String, _ value: JSON, _ known: KubeletFields.Field) throws(WorkerError) {
        if value.isNull { return }
        guard known.type.accepts(value) else { throw WorkerError("\(field) must be \(known.type.rawValue)") }
        switch known.handling {
        case .unsupported: if !KubeletFields.isUnset(value) { ignoredFields.append(field) }
        // The field cannot be configured in Tern; `values` are those that match its behaviour.
        case .fixed(let values):
            // An explicit `false` counts as set, because it may try to turn off something that is always on.
            let isSet = !KubeletFields.isUnset(value) || value == false
            if isSet, !values.contains(value) { ignoredFields.append(field) }
        case .flag(let name):
            // A zero value leaves the flag's default, except that `false` and an empty `evictionHard` are meaningful.
            if value.bool == nil, KubeletFields.isUnset(value), field != "evictionHard" { return }
            addFlag(field, name, value)
        }
    }

    private mutating func addFlag(_ field: String, _ name: String, _ value: JSON) {
        func set(_ text: String?) { settings.append(Setting(field: field, flag: name, value: text)) }
        switch (field, value) {
        // Serial pulls become `--max-parallel-image-pulls=1`.
        case ("serializeImagePulls", let value): if value == true { set("1") }
        case (_, .bool(let isOn)): settings.append(Setting(field: field, flag: isOn ? name : "no-" + name))
        case ("evictionHard", .object(let signals)):
            let known = signals.members.filter { EvictionThresholds.Signal(rawValue: $0.key) != nil }
            set(Self.joinedPairs(.object(JSONObject(uniqueMembers: known)), "<"))
            let unknown = signals.members.map(\.key).filter { EvictionThresholds.Signal(rawValue: $0) == nil }
            ignoredFields += unknown.map { "evictionHard.\($0)" }
        case ("registerWithTaints", let value): set(value.elements.map(Self.taint).joined(separator: ","))
        case ("reservedMemory", let value):
            for node in value.elements {
                set("\(node["numaNode"]?.int ?? 0):\(Self.joinedPairs(node["limits"] ?? .null, "="))")
            }
        case (_, .object): set(Self.joinedPairs(value, "="))
        case (_, .array(let values)): set(values.map(Self.flagText).joined(separator: ","))
        default: set(Self.flagText(value))
        }
    }

    private static func flagText(_ value: JSON) -> String { value.string ?? value.text }

    private static func joinedPairs(_ map: JSON, _ separator: String) -> String {
        (map.object?.members ?? []).map { "\($0.key)\(separator)\(flagText($0.value))" }.joined(separator: ",")
    }

    private static func taint(_ taint: JSON) -> String {
        "\(taint["key"]?.string ?? "")=\(taint["value"]?.string ?? ""):\(taint["effect"]?.string ?? "")"
    }
}
