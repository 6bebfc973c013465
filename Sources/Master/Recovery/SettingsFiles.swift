// The files that a master's flags name and that it reads at its start. A backup saves them, because a master cannot
// start without them. No I/O.

package enum SettingsFiles {
    /// The folder of a backup below which each file has its own path.
    package static let folder: String = "files"

    /// The absolute paths in these arguments of `tern master`, sorted.
    package static func named(by arguments: [String]) -> [String] {
        let words: [String] = arguments.flatMap { word in
            word.hasPrefix("--") ? word.split(separator: "=", maxSplits: 1).map(String.init) : [word]
        }
        let paths: [String] = zip(words, words.dropFirst()).flatMap { (flag: String, value: String) -> [String] in
            if flag == "--tls-sni-cert-key" { return value.prefix { $0 != ":" }.split(separator: ",").map(String.init) }
            return flag.hasPrefix("--") && (flag.hasSuffix("-file") || flag.hasSuffix("-config")) ? [value] : []
        }
        return Set(paths.filter { $0.hasPrefix("/") }).sorted()
    }
}
