// Reads the recorded cases: the conformance tests of the language, and what Kubernetes 1.36 answered to expressions of
// ours.
import API
import CEL
import Foundation
import Testing

/// A line of a table, by its columns.
struct GoldenLine: Sendable, CustomStringConvertible {
    let columns: [String]
    var description: String { columns[0] }

    static func read(_ name: String) throws -> [GoldenLine] {
        try text(name).split(separator: "\n").filter { !$0.hasPrefix("#") }.map { line in
            GoldenLine(columns: line.split(separator: "\t", omittingEmptySubsequences: false).map(String.init))
        }
    }

    static func text(_ name: String) throws -> String {
        let file = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
            .appendingPathComponent("Data/Golden/cel/\(name)")
        return try String(contentsOf: file, encoding: .utf8)
    }

    /// A column that holds a JSON string.
    func string(_ column: Int) throws -> String { try #require(try JSON.parse(columns[column]).string) }
}

/// Reads the names of types in the tables: `map(string, list(int))`.
struct TypeText {
    private var rest: Substring

    static func type(_ text: String) -> CELType {
        var reader = TypeText(rest: text[...])
        return reader.next()
    }

    private mutating func next() -> CELType {
        let name = rest.prefix { $0 != "(" && $0 != ")" && $0 != "," }
        rest = rest.dropFirst(name.count)
        var parameters: [CELType] = []
        if rest.first == "(" {
            repeat {
                rest = rest.dropFirst().drop { $0 == " " }
                parameters.append(next())
            } while rest.first == ","
            rest = rest.dropFirst()
        }
        let plain: [String: CELType] = [
            "bool": .bool, "int": .int, "uint": .uint, "double": .double, "string": .string, "bytes": .bytes,
            "null": .null, "timestamp": .timestamp, "duration": .duration, "dyn": .dynamic,
            "type": .type(parameters.first)
        ]
        if let known = plain[String(name)] { return known }
        if name == "list" { return .list(parameters[0]) }
        return name == "map" ? .map(parameters[0], parameters[1]) : .opaque(String(name), parameters)
    }
}
