// Sorts members in the order in which Go writes a map. Clients see that order in objects that upstream builds itself.

extension JSON {
    /// The same tree with the members of each object sorted by the bytes of their keys.
    package var sorted: JSON {
        switch self {
        case .array(let values): .array(values.map(\.sorted))
        case .object(let object):
            .object(
                JSONObject(
                    uniqueMembers: object.members.map { .init(key: $0.key, value: $0.value.sorted) }
                        .sorted { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }))
        default: self
        }
    }
}
