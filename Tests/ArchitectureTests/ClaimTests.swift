// Compares what the documents claim with the tree: figures that stand twice, kinds and flags that are called served or
// missing, and the names of pages. Reads files only; it must never need a built program.
import Foundation
import Testing

@Suite struct ClaimTests {
    private func text(_ path: String) throws -> String {
        try String(contentsOf: root.appendingPathComponent(path), encoding: .utf8)
    }

    private func lines(_ path: String) throws -> [String] { try text(path).split(separator: "\n").map(String.init) }

    private func pages() throws -> [String] {
        let names = try FileManager.default.subpathsOfDirectory(atPath: root.appendingPathComponent("docs").path)
        return names.filter { $0.hasSuffix(".md") && !$0.hasPrefix("decisions/") }.sorted().map { "docs/\($0)" }
    }

    /// The lines below the heading with this anchor, up to the next heading.
    private func section(_ anchor: some StringProtocol, of path: String) throws -> [String] {
        let rest = try lines(path).drop { !$0.hasPrefix("## ") || Document.anchor(of: $0) != anchor }
        try #require(!rest.isEmpty, "\(path) has no section \(anchor)")
        return Array(rest.dropFirst().prefix { !$0.hasPrefix("## ") })
    }

    private func cells(_ row: String) -> [Substring] { row.hasPrefix("| ") ? row.split(separator: "|") : [] }

    /// `1,974` and `7.8` are one number each; `p50` is none.
    private func numbers(_ text: some StringProtocol) -> Set<String> {
        let words = String(text).matches(of: /[A-Za-z]*\d+(?:[.,]\d+)*/).map { String($0.output) }
        return Set(words.filter { $0.first?.isNumber == true })
    }

    /// Group, version and kind of each resource that has the letter `s` in the table of resources.
    private func servedKinds() throws -> [(apiVersion: String, kind: String)] {
        try lines("Sources/API/CSchema/resources.tern").compactMap { line in
            let fields = line.split(separator: "\t", omittingEmptySubsequences: false).map(String.init)
            guard fields[0] == "R", fields[7].contains("s") else { return nil }
            return (fields[1].isEmpty ? fields[2] : "\(fields[1])/\(fields[2])", fields[3])
        }
    }

    /// In a table the figures are the cells after the link's; elsewhere they are the link's text.
    @Test func `figures that link to a section about performance stand in one row of it`() throws {
        var compared = 0
        for path in try ["README.md"] + pages() {
            for line in try lines(path) {
                for link in line.matches(of: /\[([^\]]+)\]\([\w.\/]*performance\.md#([\w-]+)\)/) {
                    let after = cells(line).drop { !$0.contains(link.output.0) }.dropFirst().joined(separator: " ")
                    let figures = numbers(after.isEmpty ? String(link.output.1) : after)
                    guard !figures.isEmpty else { continue }
                    compared += 1
                    let rows = try section(link.output.2, of: "docs/reference/performance.md")
                    let isThere = rows.contains { figures.isSubset(of: numbers($0)) }
                    #expect(isThere, "\(path): no row of performance.md#\(link.output.2) has \(figures.sorted())")
                }
            }
        }
        #expect(compared >= 3)
    }

    @Test func `each figure of the README links to its method`() throws {
        let rows = try section("figures", of: "README.md").filter { !numbers(cells($0).dropFirst().joined()).isEmpty }
        #expect(rows.count >= 3)
        for row in rows { #expect(row.contains("](docs/reference/performance.md#"), "\(row)") }
    }

    @Test func `the README and the page about conformance give the same result`() throws {
        let link = /\[(\d+ of \d+)\]\(docs\/reference\/tested\.md#the-conformance-suite\)/
        let claim = try #require(try text("README.md").firstMatch(of: link))
        #expect(try text("docs/reference/tested.md").contains("| \(claim.output.1) |"))
    }

    @Test func `the page about features counts the recorded exchanges`() throws {
        let count = try lines("Tests/Data/Golden/api/answers.jsonl").count
        #expect(try text("docs/reference/kubernetes.md").contains("| \(count) exchanges recorded"))
    }

    @Test func `the list of changes begins with the version of the program`() throws {
        let newest = try #require(try text("CHANGELOG.md").firstMatch(of: /\n## (\S+)/)).output.1
        #expect(try swiftFiles(["Sources"]).contains { $0.text.contains("\"v\(newest)\"") })
        #expect(try text("docs/reference/kubernetes.md").contains("`v\(newest)`"))
    }

    @Test func `the list of kinds has exactly those that are served`() throws {
        var listed: Set<String> = []
        let rows = try section("kinds", of: "docs/reference/kubernetes.md").map(cells).filter { $0.count == 2 }
        for row in rows {
            let kinds = row[1].matches(of: /\b[A-Z]\w+/).map(\.output)
            for version in row[0].matches(of: /`([^`]+)`/) {
                listed.formUnion(kinds.map { "\(version.output.1) \($0)" })
            }
        }
        let served = Set(try servedKinds().map { "\($0.apiVersion) \($0.kind)" })
        #expect(served.count > 50)
        #expect(served.symmetricDifference(listed).sorted() == [])
    }

    @Test func `kinds and flags that are called missing are not in the program`() throws {
        let rows = try section("missing", of: "docs/reference/kubernetes.md").compactMap { cells($0).first }
        let names = rows.flatMap { $0.matches(of: /`([^`]+)`/).map { String($0.output.1) } }
        #expect(names.count > 5)
        let served = try servedKinds().map(\.kind)
        let commands = try swiftFiles(["Sources/tern"]).map(\.text).joined()
        for name in names {
            guard name.hasPrefix("--") else {
                #expect(!served.contains(name), "\(name) is served")
                continue
            }
            // ArgumentParser makes `--feature-gates` of `var featureGates`.
            let words = name.split(separator: "-").map(String.init)
            let property = words[0] + words.dropFirst().map(\.capitalized).joined()
            let isFlag = commands.contains("var \(property)") || commands.contains("Long(\"\(name.dropFirst(2))\")")
            #expect(!isFlag, "the program has \(name)")
        }
    }

    @Test func `every page is in the index of the manual`() throws {
        let table = try section("pages", of: "docs/README.md").joined()
        for page in try pages() where page != "docs/README.md" {
            #expect(table.contains("](\(page.trimmingPrefix("docs/")))"), "\(page) is not listed")
        }
        #expect(try text("README.md").contains("](docs/README.md)"))
    }

    /// Counts as `wc -w` does. Rare cases belong in the README of the folder that has the code.
    @Test func `the manual has at most 55,000 words, and the README 600`() throws {
        func words(_ path: String) throws -> Int { try text(path).split(whereSeparator: \.isWhitespace).count }
        #expect(try pages().map(words).reduce(0, +) <= 55_000)
        #expect(try words("README.md") <= 600)
    }

    @Test func `the page of metrics has exactly those that the program names`() throws {
        let name = /["`](tern_[a-z]+_[a-z_]+)["`]/
        let sources = try swiftFiles(["Sources"]).flatMap { $0.text.split(separator: "\n") }
        let served = Set(sources.filter { $0.contains("\"tern_") }.flatMap { $0.matches(of: name).map(\.output.1) })
        let listed = Set(try text("docs/reference/metrics.md").matches(of: name).map(\.output.1))
        #expect(served.count > 20)
        #expect(served.symmetricDifference(listed).sorted() == [])
    }

    /// `CallListTests` compares that list with the code.
    @Test func `each error on the page about the store is in the list of calls`() throws {
        let list = try text("Tests/Data/Golden/store-calls.md")
        let rows = try section("errors", of: "docs/reference/store.md").filter { $0.hasPrefix("| ") }
        #expect(rows.count > 5)
        for row in rows { #expect(list.contains(row), "\(row)") }
    }

    @Test func `every page that a source file names exists`() throws {
        for (path, source) in try swiftFiles(["Sources", "Tests", "chaos", "bench"]) {
            for line in source.split(separator: "\n") where line.contains("docs/") {
                for page in line.matches(of: /docs\/[\w\/-]+\.md/).map({ String($0.output) }) {
                    let exists = FileManager.default.fileExists(atPath: root.appendingPathComponent(page).path)
                    #expect(exists, "\(path) names \(page)")
                }
            }
        }
    }
}
