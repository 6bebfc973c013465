// Walks the tree of commands, and holds each to the rules of docs/reference/commands.md. Nothing is run.
import API
import ArgumentParser
import Foundation
import Objects
import Program
import Testing

@testable import Commands

let checkout = #filePath.split(separator: "/").dropLast(3).reduce("") { "\($0)/\($1)" }

/// A command without subcommands, and its arguments as the parser describes them.
struct Leaf: Sendable, CustomTestStringConvertible {
    let words: [String]
    let type: any ParsableCommand.Type
    let arguments: [JSON]

    static let all: [Leaf] = {
        do { return leaves(Tern.self, try JSON.parse(Array(Tern._dumpHelp().utf8))["command"] ?? [:], []) } catch {
            preconditionFailure("\(error)")
        }
    }()

    private static func leaves(_ type: any ParsableCommand.Type, _ tree: JSON, _ words: [String]) -> [Leaf] {
        let below = type.configuration.subcommands
        guard !below.isEmpty else { return [Leaf(words: words, type: type, arguments: tree[list: "arguments"])] }
        return below.flatMap { command in
            let name = command._commandName
            return leaves(
                command, tree[list: "subcommands"].first { $0[text: "commandName"] == name } ?? [:], words + [name])
        }
    }

    /// The command that a line runs, after its aliases and default subcommands.
    static func running(_ line: CommandWords) -> Leaf? {
        let type = line.command.configuration.defaultSubcommand ?? line.command
        return all.first { $0.type == type }
    }

    static func spellings(_ argument: JSON) -> [String] {
        argument[list: "names"].map { ($0["kind"] == "long" ? "--" : "-") + $0[text: "name"] }
    }

    var testDescription: String { (["tern"] + words).joined(separator: " ") }
    var flags: Set<String> { Set(arguments.flatMap(Self.spellings)) }
    var isService: Bool { ["master", "worker", "kv"].contains(words[0]) }

    func argument(_ flag: String) -> JSON? { arguments.first { Self.spellings($0).contains(flag) } }
}

@Suite struct GrammarTests {
    private static let leaves = Leaf.all

    @Test func `every command says of which kind it is`() {
        #expect(Self.leaves.count > 70)
        for leaf in Self.leaves {
            let type = leaf.type
            let hasKind =
                type is any ReportingCommand.Type || type is any DestroyingCommand.Type
                || type is any ActingCommand.Type
                || type is any ServingCommand.Type
            #expect(hasKind, "\(leaf.testDescription): see CommandKinds.swift")
        }
    }

    @Test func `exactly the commands that report have -o json`() {
        for leaf in Self.leaves {
            let forms = (leaf.argument("-o")?[list: "allValues"] ?? []).compactMap(\.string)
            #expect(forms.contains("json") == (leaf.type is any ReportingCommand.Type), "\(leaf.testDescription)")
            #expect(
                leaf.argument("--output") == nil || leaf.argument("--output") == leaf.argument("-o"),
                "\(leaf.testDescription)")
        }
    }

    @Test func `a command whose verb reports or destroys is of that kind`() {
        for leaf in Self.leaves {
            let verb = leaf.words[leaf.words.count - 1]
            if ["list", "status", "show", "plan", "inspect", "history", "version"].contains(verb) {
                #expect(leaf.type is any ReportingCommand.Type, "\(leaf.testDescription)")
            }
            if ["remove", "delete", "prune", "disable", "recover", "finish", "revert", "erase"].contains(verb) {
                #expect(leaf.type is any DestroyingCommand.Type, "\(leaf.testDescription)")
            }
        }
    }

    @Test func `exactly the commands that destroy have --yes, and each has --dry-run`() {
        for leaf in Self.leaves {
            let destroys = leaf.type is any DestroyingCommand.Type
            #expect(leaf.flags.isSuperset(of: ["--dry-run", "--yes", "-y"]) == destroys, "\(leaf.testDescription)")
            #expect(destroys || leaf.flags.isDisjoint(with: ["--yes", "-y", "--force"]), "\(leaf.testDescription)")
        }
    }

    @Test func `a command that chooses a cluster has all flags of that choice`() {
        for leaf in Self.leaves where !leaf.isService {
            #expect(leaf.flags.contains("--kubeconfig") == leaf.flags.contains("--context"), "\(leaf.testDescription)")
            #expect(!leaf.flags.contains("--pki-dir") || leaf.flags.contains("--config-dir"), "\(leaf.testDescription)")
        }
        let takers = Self.leaves.filter { $0.flags.contains("--kubeconfig") }.map { $0.words.joined(separator: " ") }
        #expect(
            Set(takers).isSuperset(of: ["status", "doctor", "history", "leader", "dashboard", "trace pod", "token list"]
            ))
    }

    /// The services keep the flags of Kubernetes and etcd.
    @Test func `every length of time takes days, and no flag names a unit of time`() {
        var count = 0
        for leaf in Self.leaves {
            for argument in leaf.arguments where argument["kind"] == "option" {
                let flag = Leaf.spellings(argument).first { $0.hasPrefix("--") } ?? ""
                #expect(
                    leaf.isService || !flag.contains(/seconds|minutes|hours|-ms$/), "\(leaf.testDescription) \(flag)")
                let isTime = argument[text: "defaultValue"].wholeMatch(of: /\d+s/) != nil
                guard isTime || (!leaf.isService && flag.contains(/timeout|ttl|since|ago|grace|--for$/)) else {
                    continue
                }
                count += 1
                do { _ = try leaf.type.parseAsRoot([flag, "2d"]) } catch {
                    #expect(
                        !leaf.type.message(for: error).contains("is invalid for"), "\(leaf.testDescription) \(flag)")
                }
            }
        }
        #expect(count > 20)
    }

    @Test func `a command that takes words after two dashes says whose flags they are`() {
        for leaf in Self.leaves where leaf.type.configuration.shouldDisplay && !(leaf.type is any ServingCommand.Type) {
            let passes = leaf.arguments.contains { $0["parsingStrategy"] == "postTerminator" }
            #expect(passes == (leaf.type is any PassesFlags.Type), "\(leaf.testDescription)")
        }
    }

    @Test func `no two arguments of a command have one name`() {
        for leaf in Self.leaves {
            #expect(leaf.arguments.flatMap(Leaf.spellings).count == leaf.flags.count, "\(leaf.testDescription)")
        }
    }

    @Test func `a long help has sections`() {
        for leaf in Self.leaves {
            let sections = Dictionary(grouping: leaf.arguments) { $0[text: "sectionTitle"] }
            for (title, arguments) in sections { #expect(arguments.count <= 40, "\(leaf.testDescription) \(title)") }
        }
    }

    @Test func `the overview fits on one screen, and names every command`() {
        let lines = Overview.text.split(separator: "\n", omittingEmptySubsequences: false)
        #expect(lines.count < 24 && lines.allSatisfy { $0.count <= 80 })
        #expect(
            lines.filter { $0.wholeMatch(of: /[A-Z -]+/) != nil } == [
                "RUN A CLUSTER", "TEST FAIL-OVER", "MONITOR HEALTH"
            ])
        let words = Set(Overview.text.split { !$0.isLetter }.map(String.init))
        for command in Tern.configuration.subcommands where command.configuration.shouldDisplay {
            #expect(words.contains(command._commandName), "\(command._commandName)")
        }
    }

    @Test func `the manual has the table of exit codes, and no command has a code of its own`() throws {
        let page = try String(contentsOfFile: "\(checkout)/docs/reference/commands.md", encoding: .utf8)
        #expect(page.matches(of: /\n\| (\d+) \|/).map { String($0.1) } == ExitStatus.allCases.map { "\($0.rawValue)" })
        for name in try FileManager.default.subpathsOfDirectory(atPath: "\(checkout)/Sources/tern")
        where name.hasSuffix(".swift") {
            #expect(
                try !String(contentsOfFile: "\(checkout)/Sources/tern/\(name)", encoding: .utf8).contains(
                    /\bExitCode\b/), "\(name)")
        }
    }

    @Test(arguments: ["5c295531", "41be169d"])
    func `every command and flag of a released build is still known`(build: String) throws {
        let record = try String(
            contentsOfFile: "\(checkout)/Tests/Data/Released/\(build)/commands.txt", encoding: .utf8)
        #expect(record.count > 5000)
        for entry in record.split(separator: "\n") {
            let words = entry.split(separator: " ").dropFirst().map(String.init)
            let line = CommandWords(words)
            try line.requireKnownCommand()
            let leaf = try #require(Leaf.running(line), "\(entry)")
            #expect(
                line.words.filter { $0.hasPrefix("-") && !leaf.flags.contains($0) } == [], "\(leaf.testDescription)")
        }
    }
}
