// Moves encrypted backups to and from a remote folder, with the programs age and rclone.
import API
import Glibc
import Operations
import Program
import System

struct OffsiteRemote {
    /// The limit for each run of a program.
    private let secondsMax: Int
    private let configuration: String?
    /// A private directory that the caller removes.
    private let scratch: String
    /// Gets the output of a program that has failed. That may quote credentials, so it must stay on this machine.
    var log: (String) -> Void = { printError($0) }

    /// Without a `configuration` file, rclone uses the caller's own settings.
    init(configuration: String?, scratch: String, secondsMax: Int = 2 * 3600) throws {
        try Self.requirePrograms()
        (self.configuration, self.scratch, self.secondsMax) = (configuration, scratch, secondsMax)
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
        try run(["age", "--decrypt", "--identity", try withoutBlanks(identity), "--output", file, encrypted])
        try Files.remove(encrypted)
    }

    /// age refuses blanks around a key, which a pasted one often has. Returns the path of a file without them.
    private func withoutBlanks(_ identity: String) throws -> String {
        guard Files.status(identity)?.hasFileType(S_IFREG) == true else { return identity }
        let text: String = try Files.text(identity)
        let lines: [Substring] = text.split(whereSeparator: \.isNewline)
        let keys: [Substring] = lines.map { $0.filter { !$0.isWhitespace }[...] }.filter { $0.hasPrefix("AGE-") }
        guard !keys.isEmpty, lines.contains(where: { $0.first?.isWhitespace == true || $0.last?.isWhitespace == true })
        else { return identity }
        try Files.write(keys.joined(separator: "\n") + "\n", to: "\(scratch)/identity", mode: 0o600)
        return "\(scratch)/identity"
    }

    /// The upload gets its name only after `check` has accepted what came back. The operator's private key is not
    /// here, so the file is also encrypted to a key that exists only meanwhile.
    func store(_ file: String, as path: String, recipients: [String], check: (String) throws -> Void) throws {
        let (key, encrypted, returned): (String, String, String) = (
            "\(scratch)/key", "\(scratch)/encrypted", "\(scratch)/returned"
        )
        try run(["age-keygen", "-o", key])
        try run(
            ["age", "--encrypt", "--identity", key, "--output", encrypted] + recipients.map { "--recipient=\($0)" } + [
                file
            ])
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
        return try run(
            ["rclone"] + command + options + ["--"] + paths, environment: configuration == nil ? nil : environment)
    }

    @discardableResult
    private func run(_ arguments: [String], environment: [String: String]? = nil) throws -> String {
        let result: SubprocessResult = try Subprocess.attempt(
            arguments, environment: environment, timeoutSeconds: secondsMax)
        guard result.status == 0 else {
            log(String(result.output.split(whereSeparator: \.isNewline).suffix(2).joined(separator: " ").suffix(2000)))
            throw CommandFailure(
                "\(arguments.prefix(2).joined(separator: " ")): "
                    + OffsiteCause.words(for: result.output, status: result.status))
        }
        return result.output
    }
}
