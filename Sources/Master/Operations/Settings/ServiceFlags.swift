// Reads and writes the environment file of a Tern service, such as `/etc/tern/master.env`. One line holds the flags
// that `tern init` and `tern join` write; the operator's own lines are preserved. Both systemd and sh must be able to
// read it. No I/O.

/// The error for a flag value that systemd or a shell would not read back unchanged.
package struct ServiceFlagError: Error, Sendable, Hashable, CustomStringConvertible {
    package var description: String
}

package struct ServiceFlags: Hashable, Sendable {
    package enum Role: String, Sendable { case master, worker }
    package var role: Role
    package var flags: [String]
    /// All other lines of the file.
    private var otherLines: [String]
    /// The flags that may have any character. Only systemd reads their escapes.
    private var escapable: Set<String> = []

    /// For a service that only systemd starts.
    package init(_ role: Role, escaping flags: [String]) {
        self.init(role, flags: [])
        append(escaping: flags)
    }

    /// Adds flags that may have any character.
    package mutating func append(escaping words: [String]) {
        flags += words
        escapable.formUnion(words.filter(Self.needsEscapes))
    }

    package init(_ role: Role, flags: [String]) {
        self.role = role
        self.flags = flags
        otherLines = ["# More flags, which replace the ones above.", "TERN_\(role.rawValue.uppercased())_OPTIONS=\"\""]
    }

    private static func variable(_ role: Role) -> String { "TERN_\(role.rawValue.uppercased())_FLAGS" }

    /// Parses a service's settings file; nil if it has no line with flags.
    package init?(_ role: Role, file: String) {
        let settings = SettingsFile(file)
        guard let flagsText = settings[Self.variable(role)] else { return nil }
        self.role = role
        flags = Self.words(flagsText)
        escapable = Set(flags.filter(Self.needsEscapes))
        otherLines = settings.lines(without: Self.variable(role)).filter { !Self.heading(role).contains($0) }
        while otherLines.last?.isEmpty == true { otherLines.removeLast() }
    }

    /// Splits a variable's value into command-line arguments, with systemd's quotes and backslashes.
    private static func words(_ value: String) -> [String] {
        var words: [String] = [""]
        var (quote, isEscaped): (Unicode.Scalar?, Bool) = (nil, false)
        for scalar in value.unicodeScalars {
            if !isEscaped, scalar == "\\" {
                isEscaped = true
            } else if !isEscaped, scalar == "\"" || scalar == "'", quote == nil || quote == scalar {
                quote = quote == nil ? scalar : nil
            } else if !isEscaped, quote == nil, " \t\n\r".unicodeScalars.contains(scalar) {
                words.append("")
            } else {
                words[words.count - 1].unicodeScalars.append(scalar)
                isEscaped = false
            }
        }
        return words.filter { !$0.isEmpty }
    }

    private static func needsEscapes(_ flag: String) -> Bool { !flag.utf8.allSatisfy(isSafeCharacter) }

    private static func escaped(_ text: String, _ special: String) -> String {
        text.unicodeScalars.map { special.unicodeScalars.contains($0) ? "\\\($0)" : "\($0)" }.joined()
    }

    private static func heading(_ role: Role) -> [String] {
        [
            "# Settings of tern-\(role.rawValue).service. 'tern init' and 'tern join' write the line with its flags.",
            "# Flags: 'tern \(role.rawValue) --help'."
        ]
    }

    /// The content of the file. Throws if a flag contains a character that would need quoting.
    package func text() throws(ServiceFlagError) -> String {
        for flag in flags where flag.isEmpty || (Self.needsEscapes(flag) && !escapable.contains(flag)) {
            throw ServiceFlagError(
                description: "'\(flag)' cannot stand in the service's settings: letters, digits and -_./:=,@%+<>[] only"
            )
        }
        // systemd removes one level when it reads the file, and another when it splits the value.
        let words: [String] = flags.map { Self.escaped(Self.escaped($0, " \t\n\r'\"\\"), "\"\\`$") }
        let flagsText = "\(Self.variable(role))=\"\(words.joined(separator: " "))\""
        return (Self.heading(role) + [flagsText] + otherLines).joined(separator: "\n") + "\n"
    }

    private static func isSafeCharacter(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"):
            true
        default: "-_./:=,@%+<>[]".utf8.contains(byte)
        }
    }

    /// The operator's own flags, which the service passes after the generated ones.
    package var options: [String] {
        let settings = SettingsFile(otherLines.joined(separator: "\n"))
        return Self.words(settings["TERN_\(role.rawValue.uppercased())_OPTIONS"] ?? "")
    }

    /// All arguments that the service gets.
    package var arguments: [String] { flags + options }

    /// Whether `flags` contains these arguments consecutively, as it does when the same command is run again.
    package func contains(_ words: [String]) -> Bool {
        words.isEmpty || flags.indices.contains { flags[$0...].starts(with: words) }
    }

    /// The value of a flag as the service gets it; if it occurs several times, the last one.
    /// Setting it changes only the generated flags, never the operator's.
    package subscript(name: String) -> String? {
        get {
            // `--name=value` counts as two arguments.
            let all = (flags + options).flatMap { word in
                word.hasPrefix("--") ? word.split(separator: "=", maxSplits: 1).map(String.init) : [word]
            }
            return all.lastIndex(of: name).flatMap { $0 + 1 < all.count ? all[$0 + 1] : nil }
        }
        set {
            flags.removeAll { $0.hasPrefix(name + "=") }
            while let index = flags.firstIndex(of: name) { flags.removeSubrange(index..<min(index + 2, flags.count)) }
            if let newValue { flags += [name, newValue] }
        }
    }
}
