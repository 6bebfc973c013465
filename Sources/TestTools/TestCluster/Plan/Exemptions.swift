// The resources and fields that verdicts pass over: `--ignore`. No I/O.
import API

package struct Exemptions: Sendable {
    /// The parts of an operator's conduct that can be exempt. The raw value stands in the place of a field.
    enum Part: String, CaseIterable, Sendable {
        case deletions = "@deletions"
        case watches = "@watches"
        case leases = "@leases"
        case exits = "@exits"
        case repeats = "@repeats"
        case rights = "@rights"
        case replacements = "@replacements"
        case restarts = "@restarts"
        case drift = "@drift"
    }

    private var entries: [(resource: String, field: String?)] = []
    private var parts: [(resource: String?, part: Part)] = []

    /// Each word is `RESOURCE`, `RESOURCE:FIELD`, `RESOURCE:@PART` or `@PART`, as findings print them.
    package init(_ words: [String]) throws(TestObstacle) {
        for word in words {
            let parts = word.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
            guard !parts.contains("") else {
                throw TestObstacle("'\(word)' is neither RESOURCE nor RESOURCE:FIELD, as in secrets:data.token")
            }
            if let part = Part(rawValue: parts[parts.count - 1]) {
                self.parts.append((parts.dropLast().first, part))
            } else if parts.contains(where: { $0.hasPrefix("@") }) {
                let names = Part.allCases.map(\.rawValue).joined(separator: ", ")
                throw TestObstacle("'\(word)' must end in one of \(names)")
            } else {
                entries.append((parts[0], parts.dropFirst().first))
            }
        }
    }

    /// Without `field`, whether the whole resource is exempt. An entry may leave out the resource's group.
    func covers(_ resource: String, field: String = "") -> Bool {
        entries.contains { entry in
            Self.isWithin(resource, entry.resource) && (entry.field.map { Self.isWithin(field, $0) } ?? true)
        }
    }

    func covers(_ part: Part, of resource: String) -> Bool {
        covers(resource)
            || parts.contains { $0.part == part && ($0.resource.map { Self.isWithin(resource, $0) } ?? true) }
    }

    private static func isWithin(_ name: String, _ outer: String) -> Bool {
        name == outer || name.hasPrefix(outer + ".")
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
