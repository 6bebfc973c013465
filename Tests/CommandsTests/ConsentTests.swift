// Holds every command that destroys something, and every shipped unit, to the rule that a missing terminal is no
// consent.
import API
import ArgumentParser
import Foundation
import Objects
import Program
import Testing

@testable import Commands

@Suite struct ConsentTests {
    /// The commands that ask only in some cases, and what they may do unasked.
    private static let conditional = [
        "tern backup create": "it deletes only what --keep says", "tern turn release": "it ends work that it names"
    ]

    private static func source(_ folder: String) throws -> [(name: String, text: String)] {
        try FileManager.default.subpathsOfDirectory(atPath: "\(checkout)/\(folder)").filter { $0.contains(".") }.map {
            ($0, try String(contentsOfFile: "\(checkout)/\(folder)/\($0)", encoding: .utf8))
        }
    }

    @Test func `every command that destroys asks unless it has --yes or --dry-run`() throws {
        let leaves = Leaf.all.filter { $0.type is any DestroyingCommand.Type }
        #expect(leaves.count > 15)
        for leaf in leaves {
            let cases: [([String], Consent)] = [([], .asked), (["--yes"], .given), (["--yes", "--dry-run"], .dryRun)]
            for (flags, expected) in cases {
                let parsed = Self.arguments(of: leaf).compactMap { words -> (any DestroyingCommand)? in
                    do { return try leaf.type.parse(words + flags) as? any DestroyingCommand } catch { return nil }
                }
                #expect(parsed.first?.consent.value == expected, "\(leaf.testDescription) \(flags)")
            }
        }
    }

    /// Command lines of which one is valid.
    private static func arguments(of leaf: Leaf) -> [[String]] {
        let options = leaf.arguments.filter { $0["kind"] == "option" && $0["isOptional"] != true }
            .flatMap { [Leaf.spellings($0)[0], "/a"] }
        let join = [
            "10.0.0.1:6443", "--token", "abcdef.0123456789abcdef", "--ca-hash",
            "sha256:" + String(repeating: "0", count: 64)
        ]
        return [[], ["a"], ["1"], ["store"], ["a/b"], ["abcdef"], join].map { $0 + options }
    }

    @Test func `only the question about a mistyped folder depends on a terminal`() throws {
        let files = try Self.source("Sources/tern").filter { $0.text.contains("Terminal.takesInput") }
        #expect(files.filter { $0.text.contains("onsent") }.map(\.name) == ["Commands/Backups/BackupCommand.swift"])
    }

    @Test func `every shipped unit runs a valid command that needs no answer`() throws {
        let lines = try Self.source("packaging/systemd").flatMap {
            $0.text.matches(of: /ExecStart=@BINDIR@\/tern (.*)/)
        }
        #expect(lines.count >= 8)
        for line in lines where !line.1.contains("$") {
            let words = CommandWords(line.1.split(separator: " ").map(String.init))
            let leaf = try #require(Leaf.running(words), "\(line.1)")
            guard let command = try Tern.parseAsRoot(words.words) as? any DestroyingCommand else { continue }
            #expect(command.consent.value == .given || Self.conditional[leaf.testDescription] != nil, "\(line.1)")
        }
    }
}
