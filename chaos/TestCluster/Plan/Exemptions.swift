// The resources and fields that verdicts pass over: `--ignore`. No I/O.
import API

package struct Exemptions: Sendable {
    private var entries: [(resource: String, field: String?)] = []

    /// Each word is `RESOURCE` or `RESOURCE:FIELD`, as findings print them.
    package init(_ words: [String]) throws(TestObstacle) {
        for word in words {
            let parts = word.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
            guard !parts.contains("") else {
                throw TestObstacle("'\(word)' is neither RESOURCE nor RESOURCE:FIELD, as in secrets:data.token")
            }
            entries.append((parts[0], parts.dropFirst().first))
        }
    }

    /// Without `field`, whether the whole resource is exempt. An entry may leave out the resource's group.
    func covers(_ resource: String, field: String = "") -> Bool {
        func isWithin(_ name: String, _ outer: String) -> Bool { name == outer || name.hasPrefix(outer + ".") }
        return entries.contains { entry in
            isWithin(resource, entry.resource) && (entry.field.map { isWithin(field, $0) } ?? true)
        }
    }

    func hasEntry(for resource: String) -> Bool { entries.contains { covers(resource, field: $0.field ?? "") } }

    /// The object without its exempt fields, and without those that the server changes along with them.
    func remainder(of value: JSON, in resource: String, at path: String = "") -> JSON {
        if let elements = value.array { return .array(elements.map { remainder(of: $0, in: resource, at: path) }) }
        guard let object = value.object else { return value }
        let own: [String] = ["metadata.resourceVersion", "metadata.generation", "metadata.managedFields"]
        let kept: [JSONObject.Member] = object.compactMap { member in
            let field: String = path + member.key
            if own.contains(field) || covers(resource, field: field) { return nil }
            return JSONObject.Member(key: member.key, value: remainder(of: member.value, in: resource, at: field + "."))
        }
        return .object(JSONObject(uniqueMembers: kept))
    }
}
