// Fields that have another value in each round without faults, but always the same as each other: a password in two
// Secrets or inside a URI, or the UID of an owner. They must be equal after a fault too. No I/O.
import API

struct SharedValues: Sendable {
    /// The groups of objects of each resource.
    typealias Objects = [String: [String: EndState.Group]]

    private struct Place: Hashable, Comparable, Sendable {
        let resource: String
        let name: String
        let path: String

        static func < (left: Place, right: Place) -> Bool {
            (left.resource, left.name, left.path) < (right.resource, right.name, right.path)
        }
    }

    /// Shorter values are equal by chance.
    private static let valueBytesMin: Int = 8
    private let sets: [[Place]]
    /// The values and words that are not random.
    private let usual: Set<String>

    init(calm: [Objects], exemptions: Exemptions) {
        let rounds = calm.map { Self.places(in: $0, exemptions) }
        let usual: Set<String> = Set(rounds.flatMap(\.keys).filter { value in rounds.count { $0[value] != nil } > 1 })
        let sets: [Set<Set<Place>>] = zip(rounds, calm).map { (places: [String: Set<Place>], objects: Objects) in
            let shared = places.filter { $1.count > 1 && !usual.contains($0) }
            return Set(shared.map { Self.copies(among: $1, having: $0, in: objects) }.filter { $0.count > 1 })
        }
        self.usual = usual
        self.sets = sets.reduce(sets[0]) { $0.intersection($1) }.map { $0.sorted() }.sorted {
            $0.lexicographicallyPrecedes($1)
        }
    }

    /// An absent field is a finding of `ExpectedState`.
    func breaches(in found: Objects) -> [Breach] {
        let all: [Breach] = sets.flatMap { (places: [Place]) -> [Breach] in
            let present = places.map { ($0, Self.values(at: $0, in: found)) }.filter { !$0.1.isEmpty }
                .map { (place: $0, values: $1, parts: Self.parts(of: $1).subtracting(usual)) }
            let counts = present.flatMap(\.parts).reduce(into: [String: Int]()) { $0[$1, default: 0] += 1 }
            let top: Int? = counts.values.max()
            let most: Set<String> = Set(counts.filter { $0.value == top }.keys)
            guard let (model, values, parts) = present.first(where: { !$0.parts.isDisjoint(with: most) }),
                let part = parts.intersection(most).min()
            else { return [] }
            // A password with punctuation may have no word that is long enough.
            func overlap(_ others: Set<String>) -> Bool {
                values.count == 1 && others.count == 1
                    && zip(values, others).allSatisfy {
                        min($0.count, $1.count) > 0 && ($0.contains($1) || $1.contains($0))
                    }
            }
            return present.filter { !$0.parts.contains(part) && !overlap($0.values) }.map { place, _, _ in
                Breach(
                    object: "\(place.resource) \(place.name)",
                    text: "\(place.path) differs from \(model.path) of \(model.resource) \(model.name), "
                        + "and without faults they are equal", remedy: "\(place.resource):\(place.path)")
            }
        }
        var seen: Set<[String?]> = []
        return all.filter { seen.insert([$0.object, $0.remedy]).inserted }
    }

    private static func places(in objects: Objects, _ exemptions: Exemptions) -> [String: Set<Place>] {
        var places: [String: Set<Place>] = [:]
        for (resource, groups) in objects {
            for (name, group) in groups {
                for path in group.fields.keys where !exemptions.covers(resource, field: path) {
                    let place = Place(resource: resource, name: name, path: path)
                    for part in parts(of: values(at: place, in: objects)) { places[part, default: []].insert(place) }
                }
            }
        }
        return places
    }

    /// The places that contain the whole of the shortest value with that part. A common word alone proves no copy:
    /// two certificates of one second have one.
    private static func copies(among places: Set<Place>, having part: String, in objects: Objects) -> Set<Place> {
        let found = places.map { (place: $0, values: values(at: $0, in: objects).filter { $0.contains(part) }) }
        guard let shortest = found.flatMap(\.values).min(by: { $0.utf8.count < $1.utf8.count }) else { return [] }
        return Set(found.filter { $0.values.contains { $0.contains(shortest) } }.map(\.place))
    }

    /// The values and their words, as far as they may be random.
    private static func parts(of values: Set<String>) -> Set<String> {
        let words: [String] = values.flatMap { $0.split { !$0.isLetter && !$0.isNumber }.map(String.init) }
        return values.union(words).filter(mayBeRandom)
    }

    /// Numbers, and times in any form, are often equal only because two steps were close to each other.
    private static func mayBeRandom(_ value: String) -> Bool {
        value.utf8.count >= valueBytesMin && value.contains { $0.isLetter && !"TZUC".contains($0) }
    }

    /// The data of a Secret is decoded, so that it equals its copy in a ConfigMap or a variable.
    private static func values(at place: Place, in objects: Objects) -> Set<String> {
        let isEncoded: Bool = place.resource == "secrets" && place.path.hasPrefix("data.")
        return Set(
            (objects[place.resource]?[place.name]?.fields[place.path] ?? []).map { (quoted: String) -> String in
                guard quoted.hasPrefix("\"") else { return quoted }
                let value = String(quoted.dropFirst().dropLast())
                let decoded = isEncoded ? Base64.bytes(value).flatMap { String(validating: $0, as: UTF8.self) } : nil
                return decoded.map { String(JSON.string($0).text.dropFirst().dropLast()) } ?? value
            })
    }
}
