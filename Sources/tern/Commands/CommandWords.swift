// A command line before it is parsed: finds its command, replaces the aliases, and explains natural mistakes.
import ArgumentParser
import Operations
import Program
import System

struct CommandWords {
    /// Flags that have another name in the help, by their command.
    private static let flagAliases: [String: [String: String]] = [
        "tern adopt": ["--wait-seconds": "--timeout", "--rehearsal-seconds": "--rehearsal"],
        "tern member certificate": ["--output": "--directory"]
    ]

    private static let commonOptions: Set<String> = [
        "--kubeconfig", "--context", "--server", "--pki-dir", "--config-dir", "--output", "-o"
    ]
    /// The options that collect their values. A test compares this with the commands.
    static let repeatableOptions: Set<String> = ["--tls-san", "--recipient", "--url", "--check", "--lost", "--worker"]
    private static let commonFlags: Set<String> = ["--dry-run", "--yes", "-y", "-ojson"]

    /// The arguments without aliases.
    private(set) var words: [String]
    /// The last command that the words name.
    private(set) var command: any ParsableCommand.Type = Tern.self
    /// How many words name commands.
    private var depth: Int = 0

    /// The verbs of `tern dev` also work without that word. As with kubectl, common options may precede a command.
    init(_ typed: [String]) {
        words = typed
        if typed.first == "help", typed.count > 1 { words = typed.dropFirst() + ["--help"] }
        while case let position = positionAfterOptions, position < words.count {
            if depth == 0, Self.subcommand(words[position], of: DevelopmentCommand.self) != nil {
                words.insert(DevelopmentCommand._commandName, at: position)
            }
            if words[position] == "ls", Self.subcommand("list", of: command) != nil { words[position] = "list" }
            guard let next = Self.subcommand(words[position], of: command) else { break }
            words.insert(words.remove(at: position), at: depth)
            (command, depth) = (next, depth + 1)
        }
        let aliases = Self.flagAliases.first { "\(title) ".hasPrefix("\($0.key) ") }?.value ?? [:]
        for index in words.prefix(while: { $0 != "--" }).indices {
            let name = String(words[index].prefix { $0 != "=" })
            if let flag = aliases[name] { words[index] = flag + words[index].dropFirst(name.count) }
        }
    }

    /// The index of the first word after the commands that is no common option.
    private var positionAfterOptions: Int {
        var position = depth
        while position < words.count {
            let word = words[position]
            guard Self.commonFlags.contains(word) || Self.commonOptions.contains(String(word.prefix { $0 != "=" }))
            else { break }
            position += Self.commonOptions.contains(word) ? 2 : 1
        }
        return position
    }

    /// The options that take one value, and are given with several.
    var overriddenOptions: [String] {
        guard !(command is any ServingCommand.Type) else { return [] }
        let own = words.prefix { $0 != "--" }
        var values: [String: Set<String>] = [:]
        for (word, next) in zip(own, own.dropFirst() + ["-"]) where word.hasPrefix("--") {
            let flag = String(word.prefix { $0 != "=" })
            if flag != word || !next.hasPrefix("-") {
                values[flag, default: []].insert(flag == word ? next : String(word.dropFirst(flag.count + 1)))
            }
        }
        return values.filter { $0.value.count > 1 && !Self.repeatableOptions.contains($0.key) }.keys.sorted()
    }

    /// Throws for an empty path or name, which mostly comes from a variable that is not set. The services take Kubernetes'
    /// flags, for which an empty value has a meaning.
    func requireValues() throws(CommandFailure) {
        guard !(command is any ServingCommand.Type) else { return }
        let own = words.prefix { $0 != "--" }
        for (before, word) in zip([""] + own, own) where word.isEmpty || (word.hasPrefix("--") && word.hasSuffix("=")) {
            let flag = word.isEmpty ? before : String(word.dropLast())
            guard flag.hasPrefix("-") else { throw .usage("an argument of '\(title)' is empty") }
            if Self.commonOptions.contains(flag) || flag.hasSuffix("-dir") || flag.hasSuffix("-file") {
                throw .usage("the value of \(flag) is empty")
            }
        }
    }

    /// The command as the user calls it, such as `tern member add`.
    var title: String { (["tern"] + words.prefix(depth)).joined(separator: " ") }

    private static func subcommands(of group: any ParsableCommand.Type) -> [any ParsableCommand.Type] {
        group.configuration.subcommands
    }

    private static func subcommand(_ word: String, of group: any ParsableCommand.Type) -> (any ParsableCommand.Type)? {
        subcommands(of: group).first { $0._commandName == word || $0.configuration.aliases.contains(word) }
    }

    /// The names of all commands below `group`, at any depth.
    static func names(below group: any ParsableCommand.Type = Tern.self) -> Set<String> {
        Set(subcommands(of: group).flatMap { [$0._commandName] + names(below: $0) })
    }

    /// Throws if a group is followed by a word that is none of its commands, and suggests the one that was meant.
    func requireKnownCommand() throws(CommandFailure) {
        guard let word = words.dropFirst(positionAfterOptions).first, !word.hasPrefix("-") else { return }
        if command == BackupCommand.self {
            // A guessed command must not write the cluster's keys into a new folder.
            let guesses = Self.names().subtracting(["backup", "snapshot", "test", "offsite", "reboot", "turn"]).union([
                "help"
            ])
            guard guesses.contains(word), !Files.exists(word) else { return }
            throw .usage("there is no command 'tern backup \(word)'. For a new folder of this name, write ./\(word)")
        }
        guard word != "help" else { return }
        var shown = Self.subcommands(of: command).filter { $0.configuration.shouldDisplay }.map { $0._commandName }
        guard !shown.isEmpty else { return }
        let all = " It has \(shown.joined(separator: ", "))."
        if depth == 0 {
            shown += Self.subcommands(of: DevelopmentCommand.self).filter { $0.configuration.shouldDisplay }
                .map { $0._commandName }
        }
        let hint = CommandHint.suggestion(word, among: shown, below: title).map { " Did you mean '\($0)'?" }
        let passing = command == TestCommand.self ? " Your own command follows after '--'." : ""
        throw .usage("there is no command '\(title) \(word)'.\(hint ?? (depth == 0 ? "" : all))\(passing)")
    }

    /// A better message than the parser's `message`; nil if that one is good.
    func advice(on message: String) -> String? {
        guard let passing = command as? any PassesFlags.Type, !message.contains("Did you mean"),
            let flag = message.firstMatch(of: #/^Unknown option '(--[^']+)'/#)?.1
        else { return nil }
        return
            "'\(title)' has no option \(flag). Flags of '\(passing.passedFlags)' follow after '--': \(title) ... -- \(flag) ..."
    }
}
