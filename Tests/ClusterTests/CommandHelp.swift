// The commands of the built program with their flags and help texts.
import API
import TestSupport

struct CommandHelp {
    /// "tern", "member", "add".
    let words: [String]
    let subcommands: [CommandHelp]
    private let tree: JSON

    /// Asks the program for all its help texts.
    init() throws {
        let dump = Shell.run("\(TernProgram.command) --experimental-dump-help")
        self.init(try JSON.parse(Array(dump.utf8))["command"] ?? [:], below: [])
    }

    private init(_ tree: JSON, below parent: [String]) {
        let words = parent + [tree["commandName"]?.string ?? ""]
        self.words = words
        self.tree = tree
        subcommands = (tree["subcommands"]?.elements ?? []).map { CommandHelp($0, below: words) }
    }

    var name: String { words.joined(separator: " ") }
    private var arguments: [JSON] { tree["arguments"]?.elements ?? [] }

    /// Every spelling of every flag, with its dashes.
    var flags: Set<String> { Set(arguments.flatMap(Self.spellings)) }

    /// This command and all below it, except hidden ones and `help`.
    var displayed: [CommandHelp] {
        guard tree["shouldDisplay"] != .bool(false), words.last != "help" else { return [] }
        return [self] + subcommands.flatMap(\.displayed)
    }

    private static func spellings(_ argument: JSON) -> [String] {
        (argument["names"]?.elements ?? []).map { ($0["kind"] == "long" ? "--" : "-") + ($0["name"]?.string ?? "") }
    }

    // MARK: - Arguments

    var abstract: String { Self.escaped(tree["abstract"]?.string ?? "") }

    /// The displayed arguments, in the order of the help text.
    var entries: [Entry] { arguments.filter { $0["shouldDisplay"] != .bool(false) }.compactMap(entry) }

    struct Entry: Hashable {
        let names: [String]
        /// Markdown, with the default.
        let text: String
    }

    /// nil for the flags that every command has, and for `--no-x`, which stands in the entry of `--x`.
    private func entry(_ argument: JSON) -> Entry? {
        var names = Self.spellings(argument)
        guard !names.contains("--help"), !names.contains("--version") else { return nil }
        if let name = names.first {
            if name.hasPrefix("--no-"), flags.contains("--" + name.dropFirst(5)) { return nil }
            if flags.contains("--no-" + name.dropFirst(2)) { names.append("--no-" + name.dropFirst(2)) }
        } else {
            names = [argument["valueName"]?.string?.uppercased() ?? ""]
        }
        var text = argument["abstract"]?.string ?? ""
        var fallback = argument["isOptional"] == .bool(false) ? " Required." : ""
        if let value = argument["defaultValue"]?.string, !value.isEmpty { fallback = " Default: `\(value)`." }
        if let match = text.firstMatch(of: #/ \[default: (.*)\]$/#) {
            fallback = " Default: \(Self.escaped(String(match.1)))."
            text.removeSubrange(match.range)
        }
        return Entry(names: names, text: Self.escaped(text) + fallback)
    }

    private static func escaped(_ text: String) -> String {
        text.map { "<*".contains($0) ? "\\\($0)" : String($0) }.joined()
    }

    // MARK: - Command lines in documents

    /// The flags on `tern ...` command lines of a Markdown text that their command lacks, each as "tern x --flag".
    func unknownFlags(in markdown: String) -> [String] {
        let parts = markdown.replacing("\\\n", with: " ").split(separator: "```", omittingEmptySubsequences: false)
        let lines = parts.enumerated().flatMap { index, part in
            guard index.isMultiple(of: 2) else { return part.split(separator: "\n") }
            let spans = part.split(separator: "`", omittingEmptySubsequences: false)
            return stride(from: 1, to: spans.count, by: 2).map { spans[$0] }
        }
        return lines.filter { $0.contains("tern") }.flatMap { line in
            // A quoted value is one word; the brackets of "[--flag]" and "$(tern leader)" are none.
            let plain = line.replacing(#/"[^"]*"|'[^']*'/#, with: "VALUE").replacing(#/\$\([^)]*\)/#, with: "VALUE")
            return plain.prefix { $0 != "#" }.split { "|;&".contains($0) }.flatMap { command in
                unknownFlags(in: command.split { $0.isWhitespace || "[]()".contains($0) }.map(String.init)[...])
            }
        }
    }

    private func unknownFlags(in typed: ArraySlice<String>) -> [String] {
        // The verbs of `tern dev` work without that word.
        let verbs = subcommands.first { $0.words.last == "dev" }?.subcommands.compactMap(\.words.last) ?? []
        let line = typed.indices.flatMap { index in
            index > typed.startIndex && typed[index - 1].hasSuffix("tern") && verbs.contains(typed[index])
                ? ["dev", typed[index]] : [typed[index]]
        }[...]
        let start = line.indices.dropLast().first { index in
            (line[index] == "tern" || line[index].hasSuffix("/tern"))
                && subcommands.contains { $0.words.last == line[index + 1] }
        }
        guard let start else { return [] }
        var (command, rest) = (self, line[(start + 1)...])
        while let next = command.subcommands.first(where: { $0.words.last == rest.first }) {
            (command, rest) = (next, rest.dropFirst())
        }
        let own = rest.prefix { $0 != "--" }
        let passed = rest.dropFirst(own.count + 1)
        // `tern init` and `tern join` pass flags on to a service; `tern host` runs another command.
        let services = ["tern init": ["master"], "tern join": ["master", "worker"]][command.name]
        let receivers = subcommands.filter { services?.contains($0.words[1]) ?? false }
        return Self.unknown(own, to: [command])
            + (receivers.isEmpty ? unknownFlags(in: passed) : Self.unknown(passed, to: receivers))
    }

    private static func unknown(_ words: ArraySlice<String>, to commands: [CommandHelp]) -> [String] {
        let known = Set(commands.flatMap(\.displayed).flatMap(\.flags))
        let named = words.compactMap { $0.prefixMatch(of: #/--?[a-z][a-z0-9-]*/#).map { String($0.output) } }
        return named.filter { !known.contains($0) }.map { "\(commands[0].name) \($0)" }
    }
}
