// Runs the programs that get a backup's secrets: age, which encrypts local and offsite backups, and rclone.
import Glibc
import NetPKI
import Operations
import Program
import System

struct BackupPrograms {
    /// Every file of age begins so.
    private static let ageHeader: [UInt8] = Array("age-encryption.org/".utf8)

    /// A private directory that the caller removes.
    let scratch: String
    /// The limit for each run of a program.
    var secondsMax: Int = 2 * 3600
    /// Gets the output of a program that has failed. That may quote credentials, so it must stay on this machine.
    var log: (String) -> Void = { printError($0) }

    /// The content decides, because a copy of a backup may have any name.
    static func isEncrypted(_ path: String) throws -> Bool {
        guard Files.status(path)?.hasFileType(S_IFREG) == true else { return false }
        let descriptor: Int32 = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw FileError("open", path) }
        defer { close(descriptor) }
        var start: [UInt8] = [UInt8](repeating: 0, count: ageHeader.count)
        guard read(descriptor, &start, ageHeader.count) >= 0 else { throw FileError("read", path) }
        return start == ageHeader
    }

    static func missingKey(of backup: String) -> CommandFailure {
        CommandFailure(
            "\(backup) is encrypted, and needs the private key to the --recipient of 'tern offsite enable': "
                + "--identity-file FILE")
    }

    /// Returns the path of a local backup in the clear: the file itself, or its decryption in `scratch`.
    func opened(_ file: String, identity: String?) throws -> String {
        guard try Self.isEncrypted(file) else { return file }
        guard let identity else { throw Self.missingKey(of: file) }
        let clear: String = "\(scratch)/backup.tar.gz"
        try decrypt(file, identity: identity, to: clear)
        return clear
    }

    /// The private key in the file `identity` opens the result too.
    func encrypt(_ file: String, recipients: [String], identity: String? = nil, to encrypted: String) throws {
        let keys: [String] = recipients.map { "--recipient=\($0)" } + (identity.map { ["--identity", $0] } ?? [])
        try age(["--encrypt", "--output", encrypted] + keys + ["--", file])
    }

    func decrypt(_ encrypted: String, identity: String, to file: String) throws {
        try age(["--decrypt", "--identity", try withoutBlanks(identity), "--output", file, "--", encrypted])
    }

    private func age(_ arguments: [String]) throws {
        guard Subprocess.find("age") != nil else {
            throw CommandFailure("this cluster's backups are encrypted with age: \(PackageAdvice.install(["age"]))")
        }
        try run(["age"] + arguments)
    }

    /// age refuses blanks around a key, which a pasted one often has. Returns the path of a file without them.
    private func withoutBlanks(_ identity: String) throws -> String {
        guard Files.status(identity)?.hasFileType(S_IFREG) == true else { return identity }
        let text: String = try SavedText.read(identity)
        let lines: [Substring] = text.split(whereSeparator: \.isNewline)
        let keys: [Substring] = lines.map { $0.filter { !$0.isWhitespace }[...] }.filter { $0.hasPrefix("AGE-") }
        guard !keys.isEmpty, lines.contains(where: { $0.first?.isWhitespace == true || $0.last?.isWhitespace == true })
        else { return identity }
        try Files.write(keys.joined(separator: "\n") + "\n", to: "\(scratch)/identity", mode: 0o600)
        return "\(scratch)/identity"
    }

    @discardableResult
    func run(_ arguments: [String], environment: [String: String]? = nil) throws -> String {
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
