// A machine's own copy of the flags that the cluster keeps for it, so that it starts without any master. Each version
// is a directory, and the file `current` names the one in force. The file `trial` names a version for one start only:
// whatever ends that process, the next one has `current` again.
import API
import Objects
import System

package struct ConfigFolder: Sendable {
    package struct Version: Sendable {
        package let config: MachineConfig
        fileprivate let directory: String

        /// The arguments that a service gets in addition to its `own`.
        package func arguments(beside own: [String]) -> [String] { config.arguments(beside: own, place: place) }

        fileprivate var name: String { Files.lastComponent(directory) }

        /// A file keeps its name, for messages and for its suffix.
        fileprivate func place(_ flag: MachineConfig.Flag, _ path: String) -> String {
            let numbers: String = "\(config.flags.firstIndex(of: flag) ?? 0)-\(flag.files.keys.count { $0 < path })"
            return "\(directory)/\(numbers)-\(Files.lastComponent(path))"
        }
    }

    package let path: String

    package init(dataDirectory: String) { path = "\(dataDirectory)/cluster-flags" }

    private var currentFile: String { "\(path)/current" }
    private var trialFile: String { "\(path)/trial" }

    package func current() throws -> Version? { Files.exists(currentFile) ? try version(Files.text(currentFile)) : nil }

    /// Writes a version that is not in force yet.
    package func write(_ config: MachineConfig) throws -> Version {
        let version: Version = Version(
            config: config, directory: "\(path)/\(String(UInt64.random(in: 0 ... .max), radix: 16))")
        try Files.makeDirectory(version.directory, mode: 0o700)
        for flag in config.flags {
            for (file, bytes) in flag.files {
                try Files.write(bytes, to: version.place(flag, file), mode: 0o600, isDurable: true)
            }
        }
        try Files.write(config.tree.serialized(), to: "\(version.directory)/flags.json", mode: 0o600, isDurable: true)
        return version
    }

    package func discard(_ version: Version) throws { try Files.removeTree(version.directory) }

    /// The next start tries the version, for at most `seconds`.
    package func propose(_ version: Version, seconds: Int) throws {
        let tree: JSON = ["name": .string(version.name), "timeoutSeconds": .int(Int64(seconds))]
        try Files.write(tree.serialized(), to: trialFile, mode: 0o600, isDurable: true)
    }

    /// Returns the proposed version, once.
    package func takeTrial() throws -> (version: Version, seconds: Int)? {
        guard Files.exists(trialFile) else { return nil }
        let bytes: [UInt8] = try Files.read(trialFile)
        try Files.remove(trialFile, isDurable: true)
        let tree: JSON = try JSON.parse(bytes)
        return (try version(tree[text: "name"]), Int(tree["timeoutSeconds"]?.int ?? 0))
    }

    /// Puts the version in force, and deletes all others.
    package func keep(_ version: Version) throws {
        try Files.write(version.name, to: currentFile, mode: 0o600, isDurable: true)
        try Files.remove(trialFile)
        for name in try Files.list(path) where name != version.name && UInt64(name, radix: 16) != nil {
            try Files.removeTree("\(path)/\(name)")
        }
    }

    /// For a service that is stopped. A machine of a cluster that keeps no flags gets no folder.
    package func install(_ config: MachineConfig) throws {
        if !config.flags.isEmpty || [currentFile, trialFile].contains(where: Files.exists) {
            try keep(try write(config))
        }
    }

    private func version(_ name: String) throws -> Version {
        let tree: JSON = try JSON.parse(try Files.read("\(path)/\(name)/flags.json"))
        return Version(config: try MachineConfig(tree), directory: "\(path)/\(name)")
    }
}
