// Translates an etcd command line (in Go's flag syntax) and `ETCD_*` variables into the flags of `tern kv`. Flags that
// tune etcd's internals are ignored with a warning. Unsupported flags that are unsafe to ignore are refused. No I/O.

/// Why a command line is refused.
package struct EtcdFlagError: Error, Hashable, Sendable, CustomStringConvertible {
    package let description: String
    init(_ description: String) { self.description = description }
}

/// Flags for `tern kv`, each as one argument `--name=value` or `--name`.
package struct EtcdFlags: Hashable, Sendable {
    package private(set) var arguments: [String] = []
    /// Flags that were accepted without effect, for the log.
    package private(set) var warnings: [String] = []
    /// The names of etcd's flags on the command line. They override environment variables.
    private var explicitFlags: Set<String> = []

    package init(arguments: [String], environment: [String: String]) throws(EtcdFlagError) {
        var rest = arguments[...]
        while let argument = rest.popFirst() { try parse(argument, &rest) }
        for (name, value) in environment.sorted(by: { $0.key < $1.key }) where name.hasPrefix(Self.prefix) {
            guard !value.isEmpty else { continue }
            try parseVariable(name, value)
        }
    }

    /// Accepts one dash or two, and the value behind `=` or as the next argument, which is then taken from `rest`.
    private mutating func parse(_ argument: String, _ rest: inout ArraySlice<String>) throws(EtcdFlagError) {
        guard argument.hasPrefix("-"), argument != "-", argument != "--" else { return arguments.append(argument) }
        let text = argument.dropFirst(argument.hasPrefix("--") ? 2 : 1)
        let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        guard let name = parts.first, !name.isEmpty else { throw EtcdFlagError("bad flag syntax: \(argument)") }
        let inlineValue = parts.count > 1 ? parts[1] : nil
        guard let kind = Self.kind(name) else {
            // The flag is not one of etcd's. It is passed on, and `tern kv` either knows it or refuses it.
            let longForm = inlineValue.map { "--\(name)=\($0)" } ?? "--\(name)"
            return arguments.append(name == "h" ? "-h" : longForm)
        }
        explicitFlags.insert(name)
        if kind.isSwitch { return try apply(name, kind, inlineValue ?? "true") }
        guard let value = inlineValue ?? rest.popFirst() else {
            throw EtcdFlagError("flag needs an argument: --\(name)")
        }
        try apply(name, kind, value)
    }

    private mutating func parseVariable(_ variable: String, _ value: String) throws(EtcdFlagError) {
        let name = variable.dropFirst(Self.prefix.count).lowercased().replacing("_", with: "-")
        guard let kind = Self.kind(name), variable == Self.variable(name) else {
            warnings.append("the variable \(variable) has no effect")
            return
        }
        guard !explicitFlags.contains(name) else {
            warnings.append("the variable \(variable) is overridden by --\(name)")
            return
        }
        do throws(EtcdFlagError) { try apply(name, kind, value) } catch {
            throw EtcdFlagError("\(variable): \(error)")
        }
    }

    /// Passes one of etcd's flags on, ignores it with a warning, or refuses it.
    private mutating func apply(_ name: String, _ kind: Kind, _ value: String) throws(EtcdFlagError) {
        // A flag that takes a value counts as on if the value is not empty.
        let isOn = kind.isSwitch ? try Self.boolean(name, value) : !value.isEmpty
        switch kind.effect {
        case .forwarded:
            if !kind.isSwitch {
                // As in Go, an empty value means the default, so the flag is dropped.
                guard isOn || !Self.droppedWhenEmpty.contains(name) else { return }
                arguments.append("--\(name)=\(name == "log-level" ? Self.level(value) : value)")
            } else if isOn {
                arguments.append("--\(name)")
            }
        case .forwardedWhenOff: if !isOn { arguments.append("--no-\(name)") }
        case .ignored: warnings.append("--\(name) has no effect here")
        case .defaultOnly(let accepted, let reason):
            guard !isOn || accepted.contains(value) else { throw EtcdFlagError("--\(name)=\(value): \(reason)") }
        case .refused(let reason): if isOn { throw EtcdFlagError("--\(name): \(reason)") }
        }
    }

    private static func boolean(_ name: String, _ value: String) throws(EtcdFlagError) -> Bool {
        switch value {
        case "1", "t", "T", "true", "TRUE", "True": return true
        case "0", "f", "F", "false", "FALSE", "False": return false
        default: throw EtcdFlagError("invalid boolean value \"\(value)\" for --\(name)")
        }
    }

    /// Translates one of etcd's log levels to Tern's name.
    private static func level(_ name: String) -> String {
        switch name {
        case "warn": "warning"
        case "dpanic", "panic", "fatal": "critical"
        default: name
        }
    }

    /// The flags for which an empty value is the same as leaving the flag out.
    private static let droppedWhenEmpty: Set<String> = ["tls-min-version", "tls-max-version", "cipher-suites"]
    private static let prefix = "ETCD_"
    private static func variable(_ flag: String) -> String { prefix + flag.uppercased().replacing("-", with: "_") }
}
