// Implements `tern worker --config FILE`. The fields of the KubeletConfiguration become flags in front of those on the
// command line. So the command line takes precedence, and later code sees only one list of flags.
import NodeSetup
import Operations
import Program
import System

package struct KubeletSettings {
    private static let configFlag = "--config"

    /// Flags of `tern worker`, those of the file first.
    package private(set) var arguments: [String]
    /// Names of the flags that come from the file, without dashes.
    /// It includes those that the command line overrides.
    private(set) var flagNamesFromFile: Set<String> = []
    /// Warnings about the file's fields that have no effect or are overridden by flags.
    package private(set) var warnings: [String] = []

    /// The configuration file that the arguments name, if any. The last `--config` wins.
    package static func path(_ arguments: [String]) -> String? {
        for (i, word) in arguments.enumerated().reversed() {
            if word.hasPrefix(configFlag + "=") { return String(word.dropFirst(configFlag.count + 1)) }
            if word == configFlag { return i + 1 < arguments.count ? arguments[i + 1] : nil }
        }
        return nil
    }

    /// Merges the file that `--config` names, if any, into these flags of `tern worker`.
    package init(_ arguments: [String]) throws {
        self.arguments = arguments
        guard let path = Self.path(arguments) else { return }
        let file: KubeletFile
        do { file = try KubeletFile(try ConfigurationFile.read(path)) } catch {
            throw CommandFailure.usage("--config \(path): \(error)")
        }
        let commandLineNames = Set(arguments.filter { $0.hasPrefix("--") }.map(Self.flagName))
        // Drops the file's settings that the command line also has. Otherwise a repeatable flag would add to the file's
        // values instead of replacing them.
        let settings = file.settings.filter { !commandLineNames.contains(Self.flagName("--\($0.flag)")) }
        self.arguments = settings.map(\.argument) + arguments
        flagNamesFromFile = Set(file.settings.map { Self.flagName("--\($0.flag)") })
        if !file.ignoredFields.isEmpty {
            warnings.append("\(path): fields without effect here: \(file.ignoredFields.joined(separator: ", "))")
        }
        let replaced = Set(file.settings.map(\.field)).subtracting(settings.map(\.field)).sorted()
        if !replaced.isEmpty { warnings.append("\(path): flags replace \(replaced.joined(separator: ", "))") }
    }

    /// Returns a flag's name without dashes, value and `no-`, so that a switch and its negation compare equal.
    private static func flagName(_ argument: String) -> String {
        let name = argument.dropFirst(2).prefix { $0 != "=" }
        return String(name.hasPrefix("no-") ? name.dropFirst("no-".count) : name)
    }
}

extension ServiceFlags {
    /// Returns a worker's flags merged with the settings of its `--config` file. Use the result only for reading:
    /// writing it back would copy the file's settings into the service's flags.
    package func withKubeletFile() throws -> ServiceFlags {
        guard role == .worker, let path = self["--config"], Files.exists(path) else { return self }
        var merged = self
        let fields = try KubeletFile(try ConfigurationFile.read(path)).settings
        merged.flags = fields.flatMap { field in ["--\(field.flag)"] + [field.value].compactMap(\.self) } + flags
        return merged
    }
}
