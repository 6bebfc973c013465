// Implements `tern worker --config FILE`. The fields of the KubeletConfiguration become flags in front of those on the
// command line. So the command line takes precedence, and later code sees only one list of flags.
import API
import ArgumentParser
import Operations
import Worker

struct KubeletSettings {
    private static let flag = "--config"

    /// Flags of `tern worker`, those of the file first.
    private(set) var arguments: [String]
    /// Names of the flags that come from the file, without dashes.
    private(set) var fromFile: Set<String> = []
    /// Notes on the file for the operator.
    private(set) var notes: [String] = []

    /// The configuration file that the arguments name, if any.
    static func path(_ arguments: [String]) -> String? {
        for (i, word) in arguments.enumerated().reversed() {
            if word.hasPrefix(flag + "=") { return String(word.dropFirst(flag.count + 1)) }
            if word == flag { return i + 1 < arguments.count ? arguments[i + 1] : nil }
        }
        return nil
    }

    /// `arguments` are flags of `tern worker`.
    init(_ arguments: [String]) throws {
        self.arguments = arguments
        guard let path = Self.path(arguments) else { return }
        let file: KubeletFile
        do { file = try KubeletFile(try ConfigurationFile.read(path)) } catch {
            throw ValidationError("--config \(path): \(error)")
        }
        let given = Set(arguments.filter { $0.hasPrefix("--") }.map(Self.name))
        // A flag that may be repeated would add to the file's values.
        let settings = file.settings.filter { !given.contains(Self.name("--\($0.flag)")) }
        self.arguments = settings.map(\.argument) + arguments
        fromFile = Set(file.settings.map { Self.name("--\($0.flag)") })
        if !file.withoutEffect.isEmpty {
            notes.append("\(path): fields without effect here: \(file.withoutEffect.joined(separator: ", "))")
        }
        let replaced = Set(file.settings.map(\.field)).subtracting(settings.map(\.field)).sorted()
        if !replaced.isEmpty { notes.append("\(path): flags replace \(replaced.joined(separator: ", "))") }
    }

    /// A switch and its opposite have one name.
    private static func name(_ argument: String) -> String {
        let name = argument.dropFirst(2).prefix { $0 != "=" }
        return String(name.hasPrefix("no-") ? name.dropFirst(3) : name)
    }
}

extension ServiceFlags {
    /// A worker's flags with those of the kubelet's file that they name. To be read, not to be written.
    func withKubeletFile() throws -> ServiceFlags {
        guard role == .worker, let path = self["--config"], Files.exists(path) else { return self }
        var whole = self
        let fields = try KubeletFile(try ConfigurationFile.read(path)).settings
        whole.flags = fields.flatMap { field in ["--\(field.flag)"] + [field.value].compactMap(\.self) } + flags
        return whole
    }
}
