// What a round with a fault must end in: everything on which two rounds without faults agree. So a random password
// must exist, but may have any value. No I/O.

package struct ExpectedState: Sendable {
    package typealias Difference = (object: String, text: String)

    private static let shownCharactersMax: Int = 120
    let first: EndState
    let second: EndState
    /// The resources that the operator has changed without faults.
    let resources: Set<String>
    let exemptions: Exemptions

    package init(first: EndState, second: EndState, resources: Set<String>, exemptions: Exemptions) {
        (self.first, self.second, self.resources, self.exemptions) = (first, second, resources, exemptions)
    }

    /// `changed` has the resources that the operator has changed on its way to `state`.
    package func differences(of state: EndState, changed: Set<String>) -> [Difference] {
        resources.union(changed).sorted().flatMap { differences(in: $0, state.groups(of: $0)) }
    }

    private func differences(in resource: String, _ found: [String: EndState.Group]) -> [Difference] {
        let (one, other) = (first.groups(of: resource), second.groups(of: resource))
        let hasRandomNames = Set(one.keys) != Set(other.keys)
        let names = hasRandomNames ? Set(one.keys).intersection(other.keys) : Set(one.keys).union(found.keys)
        let differences: [Difference] = names.sorted().flatMap { name in
            let groups = [one, other, found].map { $0[name] ?? EndState.Group() }
            return compare(groups[2], with: groups[0], groups[1], resource).map { ("\(resource) \(name)", $0) }
        }
        let totals = [one, other, found].map { $0.values.reduce(0) { $0 + $1.count } }
        guard differences.isEmpty, totals[0] == totals[1], totals[2] != totals[0] else { return differences }
        return [(resource, Self.counts(totals[2], totals[0]))]
    }

    private func compare(
        _ found: EndState.Group, with one: EndState.Group, _ other: EndState.Group, _ resource: String
    ) -> [String] {
        guard one.count == other.count else { return [] }
        guard found.count == one.count else { return [Self.counts(found.count, one.count)] }
        let hasRandomKeys = Set(one.fields.keys) != Set(other.fields.keys)
        let paths = Set(one.fields.keys).union(hasRandomKeys ? [] : Array(found.fields.keys))
        return paths.sorted().filter { !exemptions.covers(resource, field: $0) }.compactMap { path in
            let values = [one, other, found].map { $0.fields[path] ?? [] }
            guard values[0].count == values[1].count,
                values[0] == values[1] ? values[2] != values[0] : values[2].count != values[0].count
            else { return nil }
            if resource == "secrets" { return "\(path) is not as without faults" }
            return "\(path) is \(Self.shown(values[2])), and without faults \(Self.shown(values[0]))"
        }
    }

    private static func counts(_ found: Int, _ expected: Int) -> String {
        "\(found) \(found == 1 ? "exists" : "exist"), and without faults \(expected)"
    }

    private static func shown(_ values: [String]) -> String {
        values.isEmpty ? "absent" : String(values.joined(separator: ", ").prefix(shownCharactersMax))
    }
}
