// The sentences of `kubectl explain` beside the schema table.
import Foundation
import Testing

@Suite struct DescriptionTests {
    private func lines(_ path: String) throws -> [Substring] {
        try String(contentsOf: root.appendingPathComponent(path), encoding: .utf8).split(separator: "\n")
    }

    @Test func `a described type has one sentence for each of its fields, and for no other`() throws {
        var fields: [String: [String]] = [:]
        var type = ""
        for words in try lines("Sources/API/CSchema/definitions.tern").map({ $0.components(separatedBy: "\t") }) {
            if words[0] == "T" { type = words[1] }
            if words[0] == "F" { fields[type, default: []].append(words[1]) }
        }
        var described: [String: [String]] = [:]
        var (group, types) = ("", [String]())
        for line in try lines("Sources/Master/CDescriptions/descriptions.txt") where !line.hasPrefix("#") {
            let names = line.prefix { $0 != ":" }.split(separator: " ").map(String.init)
            if line.hasPrefix("io.k8s.") {
                group = line.split(separator: ".").suffix(2).joined(separator: ".")
            } else if line.contains(":") {
                for type in types { described[type, default: []] += names.filter { $0 != "." } }
            } else {
                types = names.map { "\(group).\($0)" }
            }
        }
        #expect(described.count > 150)
        for (type, names) in described {
            var wanted = fields[type] ?? []
            if wanted.contains("metadata") { wanted.removeAll(where: ["metadata", "kind", "apiVersion"].contains) }
            #expect(names.sorted() == wanted.sorted(), "\(type)")
        }
    }
}
