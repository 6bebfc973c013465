// Moves encrypted backups to and from a remote folder, with the programs age and rclone.
import API
import Glibc
import Operations
import Program
import System

struct OffsiteRemote {
    private let configuration: String?
    var programs: BackupPrograms

    private var scratch: String { programs.scratch }

    /// Without a `configuration` file, rclone uses the caller's own settings.
    init(configuration: String?, scratch: String, secondsMax: Int = 2 * 3600) throws {
        try Self.requirePrograms()
        (self.configuration, programs) = (configuration, BackupPrograms(scratch: scratch, secondsMax: secondsMax))
    }

    static func requirePrograms() throws {
        guard ["age", "rclone"].allSatisfy({ Subprocess.find($0) != nil }) else {
            throw CommandFailure("offsite backups need two programs: \(PackageAdvice.install(["age", "rclone"]))")
        }
    }

    static func path(_ name: String, in folder: String) -> String {
        folder + (folder.hasSuffix(":") || folder.hasSuffix("/") ? "" : "/") + name
    }

    func names(in folder: String) throws -> [String] {
        try rclone(["lsf", "--files-only", "--include", "tern-*"], folder).split(byte: "\n").map(String.init)
    }

    func newest(in folder: String) throws -> String {
        guard let name = OffsiteName.backups(try names(in: folder)).last else {
            throw CommandFailure("\(folder) has no backup")
        }
        guard name < BackupName(Timestamp.text(Timestamp.nowSeconds() + 3600)).file else {
            throw CommandFailure(
                "\(name) lies in the future, so a clock is wrong. Name one file of: rclone lsl \(folder)")
        }
        return Self.path(name, in: folder)
    }

    func fetch(_ path: String, identity: String, to file: String) throws {
        let encrypted: String = "\(scratch)/fetched"
        try rclone(["copyto"], path, encrypted)
        guard Files.exists(encrypted) else { throw CommandFailure("\(path) does not exist") }
        try programs.decrypt(encrypted, identity: identity, to: file)
        try Files.remove(encrypted)
    }

    /// The upload gets its name only after `check` has accepted what came back. The operator's private key is not
    /// here, so the file is also encrypted to a key that exists only meanwhile.
    func store(_ file: String, as path: String, recipients: [String], check: (String) throws -> Void) throws {
        let (key, encrypted, returned): (String, String, String) = (
            "\(scratch)/key", "\(scratch)/encrypted", "\(scratch)/returned"
        )
        try programs.run(["age-keygen", "-o", key])
        try programs.encrypt(file, recipients: recipients, identity: key, to: encrypted)
        try rclone(["copyto"], encrypted, path + OffsiteName.unverified)
        try Files.remove(encrypted)
        do {
            try fetch(path + OffsiteName.unverified, identity: key, to: returned)
            try check(returned)
        } catch {
            do { try delete(path + OffsiteName.unverified) } catch { printError("\(error)") }
            throw error
        }
        try rclone(["moveto"], path + OffsiteName.unverified, path)
    }

    func delete(_ path: String) throws { try rclone(["deletefile"], path) }

    /// With a file, rclone's variables are left out: the leading master would not have those of an operator's shell.
    @discardableResult
    private func rclone(_ command: [String], _ paths: String...) throws -> String {
        let options: [String] =
            ["--quiet", "--retries=2", "--low-level-retries=3"] + (configuration.map { ["--config", $0] } ?? [])
        var environment: [String: String] = ["HOME": scratch]
        for name in ["PATH", "HTTPS_PROXY", "HTTP_PROXY", "NO_PROXY"] {
            environment[name] = getenv(name).map { String(cString: $0) }
        }
        return try programs.run(
            ["rclone"] + command + options + ["--"] + paths, environment: configuration == nil ? nil : environment)
    }
}
