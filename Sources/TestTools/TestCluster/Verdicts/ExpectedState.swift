// A round with a fault must end in everything on which the rounds without faults agree. So a random password
// must exist, and be the same in all its places, but may have any value. No I/O.
import API

package struct ExpectedState: Sendable {
    private typealias Groups = [String: EndState.Group]

    private let calm: [EndState]
    /// For each resource that the operator has changed without faults, its objects in each of those rounds.
    private let usual: [String: [Groups]]
    private let shared: SharedValues
    private let exemptions: Exemptions

    /// `calm` has at least two states.
    package init(calm: [EndState], resources: Set<String>, exemptions: Exemptions) {
        precondition(calm.count > 1, "\(calm.count) rounds")
        let usual = Dictionary(uniqueKeysWithValues: resources.map { name in (name, calm.map { $0.groups(of: name) }) })
        (self.calm, self.usual, self.exemptions) = (calm, usual, exemptions)
        shared = SharedValues(calm: calm.indices.map { round in usual.mapValues { $0[round] } }, exemptions: exemptions)
    }

    /// `changed` has the resources that the operator has changed on its way to `state`.
    package func differences(of state: EndState, changed: Set<String>) -> [Breach] {
        let resources = changed.union(usual.keys).sorted()
        let found = Dictionary(uniqueKeysWithValues: resources.map { ($0, state.groups(of: $0)) })
        // A wrong value usually begins in the operator's own resource, and is copied from there.
        let own = Set(state.objects.keys.filter { SchemaTable.standard.resource($0) == nil }.map(\.groupResource))
        let ordered = resources.filter(own.contains) + resources.filter { !own.contains($0) }
        return Breach.merged(ordered.flatMap { differences(in: $0, found[$0] ?? [:]) }) + shared.breaches(in: found)
    }

    private func differences(in resource: String, _ found: Groups) -> [Breach] {
        let rounds = usual[resource] ?? calm.map { $0.groups(of: resource) }
        let always = rounds.reduce(Set(rounds[0].keys)) { $0.intersection($1.keys) }
        let hasRandomNames = rounds.contains { $0.count > always.count }
        let differences: [Breach] = always.union(hasRandomNames ? [] : Array(found.keys)).sorted().flatMap { name in
            compare(found[name] ?? EndState.Group(), with: rounds.map { $0[name] ?? EndState.Group() }, resource, name)
        }
        func total(_ groups: Groups) -> Int { groups.values.reduce(0) { $0 + $1.count } }
        guard differences.isEmpty, let expected = rounds.map(total).agreed, total(found) != expected else {
            return differences
        }
        return [Breach(object: resource, text: Self.counts(total(found), expected), remedy: resource)]
    }

    private func compare(
        _ found: EndState.Group, with rounds: [EndState.Group], _ resource: String, _ name: String
    ) -> [Breach] {
        let object = "\(resource) \(name)"
        guard let count = rounds.map(\.count).agreed else { return [] }
        guard found.count == count else {
            return [Breach(object: object, text: Self.counts(found.count, count), remedy: resource)]
        }
        let hasRandomKeys = rounds.map { Set($0.fields.keys) }.agreed == nil
        let paths = Set(rounds[0].fields.keys).union(hasRandomKeys ? [] : Array(found.fields.keys))
        return paths.sorted().filter { !exemptions.covers(resource, field: $0) }.compactMap { path in
            let (values, usual) = (found.fields[path] ?? [], rounds.map { $0.fields[path] ?? [] })
            guard let count = usual.map(\.count).agreed, usual.agreed.map({ $0 != values }) ?? (values.count != count)
            else { return nil }
            let text = FieldReader.difference(path, values, usual[0], in: resource)
            let pair = resource == "secrets" ? nil : Breach.specific(values, usual[0])
            return Breach(object: object, text: text, remedy: "\(resource):\(path)", values: pair)
        }
    }

    private static func counts(_ found: Int, _ expected: Int) -> String {
        "\(found) \(found == 1 ? "exists" : "exist"), and without faults \(expected)"
    }
}

extension Array where Element: Equatable {
    /// The value of all elements; nil if they differ.
    var agreed: Element? { allSatisfy { $0 == first } ? first : nil }
}
