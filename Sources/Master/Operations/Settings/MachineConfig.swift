// Flags that the cluster keeps for a master or worker, with the content of the files that they name (decision 0062).
// The flags on a service's own command line win over them, except for `encryptionFlag`. No I/O.
import API

package struct ConfigError: Error, Hashable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

package struct MachineConfig: Hashable, Sendable {
    package struct Flag: Hashable, Sendable {
        /// As it was typed, such as `--no-drills`.
        package let spelling: String
        package var value: String?
        /// The content of each file that the value names, by its path.
        package var files: [String: [UInt8]] = [:]

        package var name: String { MachineConfig.name(of: spelling) }
        package var argument: String { spelling + (value.map { "=\($0)" } ?? "") }
    }

    /// The cluster's value of this flag wins over a worker's own. The installation may have written that one into each
    /// worker's file, and one command must still switch the whole cluster.
    package static let encryptionFlag: String = "encrypt-pod-traffic"

    package var flags: [Flag] = []

    package init() {}

    /// Reads `--name value`, `--name=value` and `--name`. The value of `--worker-options` looks like flags itself.
    package init(arguments: [String]) throws(ConfigError) {
        for word in arguments {
            if word.starts(with: #/--[a-z]/#), flags.last?.argument != "--worker-options" {
                let parts: [Substring] = word.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
                flags.append(Flag(spelling: String(parts[0]), value: parts.dropFirst().first.map(String.init)))
            } else if let last = flags.indices.last, flags[last].value == nil {
                flags[last].value = word
            } else {
                throw ConfigError("'\(word)' is neither a flag nor the value of one")
            }
        }
    }

    package init(_ tree: JSON) throws {
        flags = try (tree["items"]?.elements ?? []).map { item in
            Flag(
                spelling: item["name"]?.string ?? "", value: item["value"]?.string,
                files: try (item["data"]?.stringMap ?? [:]).mapValues { try Base64.decode($0) })
        }
    }

    package var tree: JSON {
        let items: [JSON] = flags.map { flag in
            let files: [String: String] = flag.files.mapValues { Base64.encode($0) }
            return [
                "name": .string(flag.spelling), "value": flag.value.map { .string($0) } ?? .null, "data": JSON(files)
            ]
        }
        return ["items": .array(items)]
    }

    /// The name without dashes, value and `no-`, so that a switch and its negation are the same flag.
    package static func name(of word: String) -> String {
        String(word.trimmingPrefix("--").prefix { $0 != "=" }.trimmingPrefix("no-"))
    }

    package var names: Set<String> { Set(flags.map(\.name)) }

    /// The flags of `other` replace all of the same name, also those that may be repeated.
    package func overlaid(with other: MachineConfig) -> MachineConfig {
        var result: MachineConfig = self
        // Sorted, so that a repeated change gives an equal value.
        result.flags = (flags.filter { !other.names.contains($0.name) } + other.flags).sorted { $0.name < $1.name }
        return result
    }

    /// The names of the flags that a service's own arguments have too.
    package func overridden(by own: [String]) -> [String] {
        names.intersection(own.filter { $0.hasPrefix("--") }.map(Self.name)).subtracting([Self.encryptionFlag]).sorted()
    }

    /// A service's whole command line. `added` is the result of `arguments(beside:place:)`.
    package static func commandLine(added: [String], own: [String]) -> [String] {
        func isEncryption(_ word: String) -> Bool { word.hasPrefix("--") && name(of: word) == encryptionFlag }
        return added + (added.contains(where: isEncryption) ? own.filter { !isEncryption($0) } : own)
    }

    /// The arguments that a service gets in addition to its `own`. `place` says where a flag's file is on its machine.
    package func arguments(beside own: [String], place: (_ flag: Flag, _ path: String) -> String) -> [String] {
        let hidden: [String] = overridden(by: own)
        return flags.filter { !hidden.contains($0.name) }.flatMap { flag -> [String] in
            guard let value = flag.value else { return [flag.spelling] }
            if value.isEmpty { return [flag.spelling, ""] }
            if flag.files[value] != nil { return ["\(flag.spelling)=\(place(flag, value))"] }
            let placed: String = value.replacing(#/[^,:]+/#) { part -> String in
                flag.files[String(part.output)] == nil ? String(part.output) : place(flag, String(part.output))
            }
            return ["\(flag.spelling)=\(placed)"]
        }
    }

    /// Drops from a joining machine's `defaults` the flags that the cluster keeps. In its file they would win for ever.
    package func omitted(from defaults: [String]) -> [String] {
        var isKept: Bool = true
        return defaults.filter { word in
            if word.hasPrefix("--") { isKept = !names.contains(Self.name(of: word)) }
            return isKept
        }
    }
}
