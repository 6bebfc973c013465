// The files that a master's flags name and that it reads at its start. A backup saves them, because a master cannot
// start without them. No I/O.

package enum SettingsFiles {
    /// The folder of a backup below which each file has its own path.
    package static let folder: String = "files"

    /// The absolute paths in these arguments of `tern master`, sorted.
    package static func named(by arguments: [String]) -> [String] {
        Set(paths(in: arguments).filter { $0.hasPrefix("/") }).sorted()
    }

    /// Gives each flag the content of the files that it names.
    package static func attached(to config: MachineConfig, read: (String) throws -> [UInt8]) throws -> MachineConfig {
        var result: MachineConfig = config
        for (index, flag) in config.flags.enumerated() {
            for path in paths(in: [flag.argument]) {
                guard path.hasPrefix("/") else { throw ConfigError("\(flag.spelling) needs the whole path, from / on") }
                result.flags[index].files[path] = try read(path)
            }
        }
        return result
    }

    private static func paths(in arguments: [String]) -> [String] {
        let words: [String] = arguments.flatMap { word in
            word.hasPrefix("--") ? word.split(separator: "=", maxSplits: 1).map(String.init) : [word]
        }
        return zip(words, words.dropFirst()).flatMap { (flag: String, value: String) -> [String] in
            if flag == "--tls-sni-cert-key" { return value.prefix { $0 != ":" }.split(separator: ",").map(String.init) }
            return flag.hasPrefix("--") && (flag.hasSuffix("-file") || flag.hasSuffix("-config")) ? [value] : []
        }
    }
}
