// A command line before it is parsed: finds its command, replaces the aliases, and explains natural mistakes. No I/O.
import ArgumentParser
import Operations
import Program

struct CommandWords {
    /// Flags that have another name in the help, by their command.
    private static let flagAliases: [String: [String: String]] = [
        "tern adopt": ["--wait-seconds": "--timeout", "--rehearsal-seconds": "--rehearsal"],
        "tern member certificate": ["--output": "--directory"]
    ]

    /// The arguments without aliases.
    private(set) var words: [String]
    /// The last command that the words name.
    private(set) var command: any ParsableCommand.Type = Tern.self
    /// How many words name commands.
    private var depth: Int = 0

    /// The verbs of `tern dev` also work without that word.
    init(_ typed: [String]) {
        words = typed
        let start = typed.first == "help" ? 1 : 0
        if let verb = typed.dropFirst(start).first, Self.subcommand(verb, of: DevelopmentCommand.self) != nil {
            words.insert(DevelopmentCommand._commandName, at: start)
        }
        while depth < words.count, let next = Self.subcommand(words[depth], of: command) {
            (command, depth) = (next, depth + 1)
        }
        let aliases = Self.flagAliases.first { "\(title) ".hasPrefix("\($0.key) ") }?.value ?? [:]
        for index in words.prefix(while: { $0 != "--" }).indices {
            let name = String(words[index].prefix { $0 != "=" })
            if let flag = aliases[name] { words[index] = flag + words[index].dropFirst(name.count) }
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
        guard let word = words.dropFirst(depth).first, !word.hasPrefix("-"), word != "help",
            command != BackupCommand.self
        else { return }
        var shown = Self.subcommands(of: command).filter { $0.configuration.shouldDisplay }.map { $0._commandName }
        guard !shown.isEmpty else { return }
        let all = " It has \(shown.joined(separator: ", "))."
        if depth == 0 { shown += Self.subcommands(of: DevelopmentCommand.self).map { $0._commandName } }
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
