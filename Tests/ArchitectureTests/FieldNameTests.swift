// A misspelt key of a JSON tree reads as an absent field, so each literal key must be one that is known.
import Foundation
import Testing

@Suite struct FieldNameTests {
    private static let others = "Tests/Data/Golden/other-fields.txt"

    private func lines(_ path: String) throws -> [[String]] {
        try String(contentsOf: root.appendingPathComponent(path), encoding: .utf8).components(separatedBy: "\n")
            .filter { !$0.hasPrefix("#") }.map { $0.components(separatedBy: .whitespaces) }
    }

    private func keys(in text: String) throws -> Set<String> {
        let pattern = try NSRegularExpression(
            pattern: #"[\w?\])]\[(?:\w+: )?("[a-zA-Z0-9]+"(?:, "[a-zA-Z0-9]+")*)[,\]]"#)
        let source = NSString(string: text)
        let lists = pattern.matches(in: text, range: NSRange(location: 0, length: source.length)).map {
            source.substring(with: $0.range(at: 1))
        }
        return Set(lists.flatMap { $0.components(separatedBy: "\"") }.filter { $0.first?.isLowercase == true })
    }

    @Test func `every literal field name is in the schema, or listed for its file`() throws {
        let schema = Set(try lines("Sources/API/CSchema/definitions.tern").filter { $0[0] == "F" }.map { $0[1] })
        let listed = Dictionary(try lines(Self.others).map { ($0[0], Set($0.dropFirst())) }) { $0.union($1) }
        for (path, text) in try swiftFiles(["Sources"]) {
            let file = URL(fileURLWithPath: path).deletingPathExtension().lastPathComponent
            let unknown = try keys(in: text).subtracting(schema).subtracting(listed[file] ?? [])
            #expect(unknown.isEmpty, "\(path): \(unknown.sorted()) are misspelt, or belong into \(Self.others)")
        }
    }

    @Test func `keys are found in subscripts, and not in lists`() throws {
        let text = #"pod["spec", "nodeNmae"]?["b"] ?? list(["c"])[text: "d"]"#
        #expect(try keys(in: text) == ["spec", "nodeNmae", "b", "d"])
    }
}
