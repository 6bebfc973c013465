// Small functions on objects that several controllers share: owner references, conditions, counts, template hashes.

import API

extension JSON {
    /// The integer at a path, or `defaultValue` if there is none.
    func number(_ path: String..., or defaultValue: Int64 = 0) -> Int64 { value(at: path)?.int ?? defaultValue }

    /// The cache key: `namespace/name`, or only the name for a cluster-scoped object.
    var key: String { namespace.isEmpty ? name : "\(namespace)/\(name)" }

    /// The creation time in milliseconds since 1970; 0 if it is missing.
    var createdAt: Int64 { Timestamp.milliseconds(self["metadata", "creationTimestamp"]?.string ?? "") ?? 0 }

    /// An owner reference to this object that makes it the controller.
    func controllerReference(_ kind: GroupVersionKind) -> JSON {
        [
            "apiVersion": .string(kind.apiVersion), "kind": .string(kind.kind), "name": .string(name),
            "uid": .string(uid),
            "controller": true, "blockOwnerDeletion": true
        ]
    }

    /// The condition of a type. The receiver is an object or its `status`.
    func condition(_ type: String) -> JSON? {
        (self["conditions"] ?? self["status", "conditions"])?.elements.first { $0["type"]?.string == type }
    }

    /// The form in which the `data` of revisions compare: `{spec: {template: …}}`. Releases differ in the empty fields
    /// that they store, which must not start a rollout.
    var comparableRevisionData: JSON {
        SchemaTable.standard.withZeroFields(self, as: GroupVersionKind("apps", "v1", "DaemonSet")).withoutEmptyFields
    }

    private static let selectorKeys: Set<String> = ["labelSelector", "namespaceSelector"]

    /// The JSON without members that are null, empty objects or empty arrays. Comparing these forms ignores differences
    /// that have no meaning. An empty selector stays: it selects everything, and an absent one nothing.
    var withoutEmptyFields: JSON {
        switch self {
        case .array(let values): .array(values.map(\.withoutEmptyFields))
        case .object(let object):
            .object(
                JSONObject(
                    uniqueMembers: object.members.compactMap { member in
                        let value = member.value.withoutEmptyFields
                        switch value {
                        case .null, .array([]): return nil
                        case .object(let inner) where inner.isEmpty && !Self.selectorKeys.contains(member.key):
                            return nil
                        default: return .init(key: member.key, value: value)
                        }
                    }))
        default: self
        }
    }
}

/// Functions for a list of status conditions, which has one entry per type.
enum Conditions {
    /// Adds or replaces a condition. The list is left unchanged if the status and reason are the same as before, and
    /// `lastTransitionTime` changes only if the status changes.
    static func set(_ list: inout [JSON], _ condition: JSON) {
        let old = list.first { $0["type"]?.string == condition["type"]?.string }
        if let old, old["status"] == condition["status"], old["reason"] == condition["reason"] { return }
        replace(&list, condition)
    }

    /// Like `set`, but also takes a condition that differs only in other fields, such as the message.
    static func replace(_ list: inout [JSON], _ condition: JSON) {
        let type = condition["type"]?.string
        guard let i = list.firstIndex(where: { $0["type"]?.string == type }) else { return list.append(condition) }
        var new = condition
        if list[i]["status"] == condition["status"] { new["lastTransitionTime"] = list[i]["lastTransitionTime"] }
        list[i] = new
    }

    static func remove(_ list: inout [JSON], _ type: String) { list.removeAll { $0["type"]?.string == type } }

    /// Builds a condition. With `updated`, it also has a `lastUpdateTime`.
    /// `now` is in milliseconds since 1970; `Timestamp.seconds` formats it to whole seconds.
    static func make(
        _ type: String, _ status: String, _ reason: String, _ message: String, now: Int64, updated: Bool = false
    ) -> JSON {
        var condition: JSON = ["type": .string(type), "status": .string(status)]
        if updated { condition["lastUpdateTime"] = .string(Timestamp.seconds(now)) }
        condition["lastTransitionTime"] = .string(Timestamp.seconds(now))
        condition["reason"] = .string(reason)
        condition["message"] = .string(message)
        return condition
    }
}

/// A number or a percentage (`maxSurge`, `maxUnavailable`).
enum IntOrPercent {
    /// Returns the number itself, or that percentage of `total`. A missing, invalid or negative value counts as 0.
    static func resolve(_ value: JSON?, of total: Int64, roundUp: Bool) -> Int64 {
        if let number = value?.int { return max(0, number) }
        guard let text = value?.string, text.hasSuffix("%"), let percent = Int64(text.dropLast()), percent >= 0 else {
            return 0
        }
        let product = total.multipliedReportingOverflow(by: percent)
        guard !product.overflow else { return total }
        let (quotient, remainder) = product.partialValue.quotientAndRemainder(dividingBy: 100)
        return roundUp && remainder > 0 ? quotient + 1 : quotient
    }
}

/// Content hashes (32-bit FNV-1a) for use in object names.
enum NameHash {
    private static let fnvOffsetBasis: UInt32 = 2_166_136_261
    private static let fnvPrime: UInt32 = 16_777_619
    private static let alphabet = Array("bcdfghjklmnpqrstvwxz2456789")

    /// Returns a short hash of a pod template. The order of the template's members does not affect the hash.
    /// `collisions` is the owner's `status.collisionCount`, which gives the same template another hash.
    static func template(_ template: JSON, collisions: Int64?) -> String {
        var hash = fnvOffsetBasis
        mix(template.withoutEmptyFields, &hash)
        if let collisions { mix(.int(collisions), &hash) }
        return encodeWithoutVowels(hash)
    }

    /// Encodes a hash with consonants and digits only, so that it cannot spell a word.
    static func encodeWithoutVowels(_ hash: UInt32) -> String {
        String(String(hash).utf8.map { alphabet[Int($0) % alphabet.count] })
    }

    /// Adds a value to the hash. Type letters and terminators keep different values from producing the same bytes.
    private static func mix(_ json: JSON, _ hash: inout UInt32) {
        switch json {
        case .null: mix("n", &hash)
        case .bool(let value): mix(value ? "t" : "f", &hash)
        case .int(let value): mix("i\(value)", &hash)
        case .double(let value): mix("d\(value)", &hash)
        case .string(let value): mix("s\(value)\u{0}", &hash)
        case .array(let values):
            mix("[", &hash)
            for value in values { mix(value, &hash) }
            mix("]", &hash)
        case .object(let object):
            mix("{", &hash)
            // Keep this exact order, which differs from that of `JSON.sorted`: existing ReplicaSets have the hash in
            // their names.
            for member in object.members.sorted(by: { $0.key < $1.key }) {
                mix("\(member.key)\u{0}", &hash)
                mix(member.value, &hash)
            }
            mix("}", &hash)
        }
    }

    private static func mix(_ text: String, _ hash: inout UInt32) {
        for byte in text.utf8 { hash = (hash ^ UInt32(byte)) &* fnvPrime }
    }
}

extension ObjectClient {
    /// Reads an object; nil if it does not exist.
    func find(_ resource: GroupVersionResource, namespace: String?, name: String) async throws(StatusError) -> JSON? {
        do { return try await get(resource, namespace: namespace, name: name) } catch {
            guard error.isNotFound else { throw error }
            return nil
        }
    }
}
