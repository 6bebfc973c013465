// Reads every document of the tree: links and paths in it lead to files, and the functions that the page about the
// internals follows exist. A renamed file or function fails here until the documents name it again.
import Foundation
import Testing

/// A Markdown file without its fenced code blocks.
struct Document {
    /// From the root of the tree.
    let path: String
    let text: String

    init(_ path: String) throws {
        self.path = path
        let whole = try String(contentsOf: root.appendingPathComponent(path), encoding: .utf8)
        var isCode = false
        text = whole.split(separator: "\n", omittingEmptySubsequences: false).filter { line in
            guard line.hasPrefix("```") else { return !isCode }
            isCode.toggle()
            return false
        }.joined(separator: "\n")
    }

    static func all() throws -> [Document] {
        let files = FileManager.default
        let top = try files.contentsOfDirectory(atPath: root.path)
        let below = ["docs", "Sources", "Tests", "chaos", "bench", "scripts"].flatMap { folder -> [String] in
            let names = files.enumerator(atPath: root.appendingPathComponent(folder).path)
            return (names?.compactMap { $0 as? String } ?? []).map { "\(folder)/\($0)" }
        }
        return try (top + below).filter { $0.hasSuffix(".md") }.sorted().map { try Document($0) }
    }

    /// The targets of links, but for those that lead out of the tree.
    var links: [String] {
        text.matches(of: /\]\(([^)\s]+)\)/).map { String($0.output.1) }.filter { !$0.contains(":") }
    }

    /// The texts between backticks.
    var code: [Substring] { text.matches(of: /`([^`\n]+)`/).map(\.output.1) }

    var anchors: Set<String> {
        Set(text.split(separator: "\n").filter { $0.hasPrefix("#") }.map { Self.anchor(of: String($0)) })
    }

    /// The anchor of a heading as GitHub makes it.
    static func anchor(of heading: String) -> String {
        let title = heading.drop { $0 == "#" }.trimmingCharacters(in: .whitespaces).lowercased()
        return title.filter { $0.isLetter || $0.isNumber || "-_ ".contains($0) }.replacing(" ", with: "-")
    }
}

@Suite struct DocumentTests {
    private func exists(_ path: String) -> Bool {
        FileManager.default.fileExists(atPath: root.appendingPathComponent(path).standardized.path)
    }

    @Test func `every relative link in a document leads to a file and a heading`() throws {
        let documents = try Document.all()
        #expect(documents.count > 20)
        for document in documents {
            let folder = (document.path as NSString).deletingLastPathComponent
            for link in document.links {
                let parts = link.split(separator: "#", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
                let target = parts[0].isEmpty ? document.path : (folder as NSString).appendingPathComponent(parts[0])
                #expect(exists(target), "\(document.path): \(link) leads to no file")
                guard parts.count > 1, exists(target), target.hasSuffix(".md") else { continue }
                let anchors = try Document(target).anchors
                #expect(anchors.contains(parts[1]), "\(document.path): \(link) leads to no heading")
            }
        }
    }

    /// `Sources/Raft/RaftCore*.swift` and `Sources/Master/Kinds/<Kind>.swift` count up to their folder.
    @Test func `every path of the tree that a document names exists`() throws {
        for document in try Document.all() {
            for code in document.code {
                let word = code.split(separator: " ").first ?? ""
                guard word.starts(with: /(Sources|Tests|chaos|bench|docs|scripts)\//) else { continue }
                var path = word.prefix { !"*<{".contains($0) }
                if path != word { path = path.prefix(upTo: path.lastIndex(of: "/") ?? path.endIndex) }
                #expect(exists(String(path)), "\(document.path): \(word) is not there")
            }
        }
    }

    @Test func `every function that the page about the internals names exists`() throws {
        let declared = try declaredMembers()
        let names = try Document("docs/internals/design.md").code.flatMap { code in
            code.matches(of: /\b([A-Z]\w*)\.([a-z]\w*)/).map { "\($0.output.1).\($0.output.2)" }
        }.filter { !$0.hasSuffix(".swift") && !$0.hasSuffix(".md") }
        #expect(names.count > 40)
        for name in Set(names).sorted() { #expect(declared.contains(name), "\(name) is not in the sources") }
    }

    /// `Type.member` of all that stands directly in a type or in an extension of it. Relies on the format that
    /// `swift format` gives: types begin at the first column, their members at the fifth.
    private func declaredMembers() throws -> Set<String> {
        let types: Set<Substring> = ["struct", "class", "enum", "actor", "protocol", "extension"]
        let members: Set<Substring> = ["func", "var", "let", "case"]
        var found: Set<String> = []
        for (_, text) in try swiftFiles(["Sources", "chaos", "bench"]) {
            var type: Substring?
            for line in text.split(separator: "\n") {
                if line.first != " " {
                    type = Self.name(after: types, in: line)
                } else if let type, line.hasPrefix("    "), !line.hasPrefix("     "),
                    let member = Self.name(after: members, in: line)
                {
                    found.insert("\(type).\(member)")
                }
            }
        }
        return found
    }

    private static func name(after keywords: Set<Substring>, in line: Substring) -> Substring? {
        let words = line.split(separator: " ")
        guard let place = words.firstIndex(where: keywords.contains), place + 1 < words.count else { return nil }
        return words[place + 1].prefix { $0.isLetter || $0.isNumber || $0 == "_" }
    }
}
