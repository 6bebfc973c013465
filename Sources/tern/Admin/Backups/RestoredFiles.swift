// Finds the files that a restored master's settings name. A file that this machine has stays as it is. A missing one
// comes from the backup; if the backup lacks it too, the restore is refused before it changes anything.
import Operations
import Program
import System

struct RestoredFiles {
    /// For each named file, where its content is now.
    private var sources: [String: String] = [:]
    private let identity: String
    private let workDirectory: String

    /// `identity` is the directory that the backup's `pki` in `workDirectory` will replace.
    init(_ settings: ServiceFlags, backup: String, identity: String, workDirectory: String) throws {
        (self.identity, self.workDirectory) = (identity, workDirectory)
        let paths: [String] = SettingsFiles.named(by: settings.arguments)
        if paths.isEmpty { return }
        // Backups of builds before `41be169d` have no such folder, which shows below.
        _ = try Subprocess.attempt(
            ["tar", "-C", workDirectory, "--no-same-owner", "-xzf", backup, "./\(SettingsFiles.folder)"],
            timeoutSeconds: 3600)
        for path in paths {
            sources[path] = [target(path), "\(workDirectory)/\(SettingsFiles.folder)\(path)", path].first(
                where: Files.exists)
        }
        let missing: [String] = paths.filter { sources[$0] == nil }
        guard missing.isEmpty else {
            throw CommandFailure(
                "nothing was changed: the master's settings name files that neither this machine nor the backup has. "
                    + "Create them, then repeat this: \(missing.joined(separator: " "))")
        }
    }

    /// Where the file that the settings name as `path` can be read now.
    func source(of path: String) -> String { sources[path] ?? path }

    /// The named files that the restore must bring, sorted.
    var additions: [String] { sources.filter { $0.value != target($0.key) }.keys.sorted() }

    func install() throws {
        for path in additions {
            let target: String = self.target(path)
            try Files.makeDirectory(Files.parent(of: target), mode: 0o755)
            let source: String = self.source(of: path)
            try Files.write(
                try Files.read(source), to: target, mode: Files.status(source)?.permissions ?? 0o600, isDurable: true)
            printLine("restored \(path)")
        }
    }

    private func target(_ path: String) -> String {
        path.hasPrefix("\(identity)/") ? "\(workDirectory)/pki\(path.dropFirst(identity.count))" : path
    }
}
