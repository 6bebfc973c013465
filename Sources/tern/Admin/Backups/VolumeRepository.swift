// The restic repository with the copies of volumes, in the folder of the offsite backups. Beside restic's files it has
// `password.age`, which the operator's private key opens, and `read-back`, which lists the files that were verified.
// Only commands on masters open it. Every call blocks.
import API
import Glibc
import Operations
import Polling
import Program
import System
import TreeCopy

struct VolumeRepository: Sendable {
    static let passwordFile: String = "password.age"
    private static let verifiedFile: String = "read-back"
    private static let streamStallSecondsMax: Int = 900
    /// restic prints nothing while it prunes or checks.
    private static let stallSecondsMax: Int = 6 * 3600
    /// A line of a listing has 73 bytes, and stands for 16 MB.
    private static let outputBytesMax: Int = 256 << 20
    private static let idsPerCallMax: Int = 1000
    private static let lockSecondsMax: Int = 60

    /// As rclone names it.
    let folder: String
    private let scratch: String
    private let environment: [String: String]

    static func requireProgram() throws {
        guard Subprocess.find("restic") != nil else {
            throw CommandFailure("backups of volumes need restic on every master: \(PackageAdvice.install(["restic"]))")
        }
    }

    /// Without a `configuration` file, rclone uses the caller's own settings.
    init(_ folder: String, password: String, configuration: String?, scratch: String) throws {
        try Self.requireProgram()
        try Files.write(password, to: "\(scratch)/password", mode: 0o600)
        var environment: [String: String] = [
            "RESTIC_REPOSITORY": "rclone:\(folder)", "RESTIC_PASSWORD_FILE": "\(scratch)/password", "HOME": scratch,
            "RESTIC_CACHE_DIR": "\(scratch)/cache", "TMPDIR": scratch, "RCLONE_RETRIES": "2",
            "RCLONE_LOW_LEVEL_RETRIES": "3"
        ]
        for name in ["PATH", "HTTPS_PROXY", "HTTP_PROXY", "NO_PROXY"] + (configuration == nil ? ["HOME"] : []) {
            environment[name] = environmentVariable(name)
        }
        environment["RCLONE_CONFIG"] = configuration ?? environmentVariable("RCLONE_CONFIG")
        (self.folder, self.scratch, self.environment) = (folder, scratch, environment)
    }

    // MARK: Programs

    private func start(_ arguments: [String], _ stream: PipedProgram.Stream, seconds: Int) throws -> PipedProgram {
        try PipedProgram(arguments, stream, environment: environment, log: "\(scratch)/log", stallSecondsMax: seconds)
    }

    /// Words a failure without the program's output, which may quote credentials.
    static func explaining<Value>(_ command: String, _ body: () throws -> Value) throws -> Value {
        do { return try body() } catch let failure as PipedProgram.Failure {
            printError(failure.description)
            throw CommandFailure("\(command): \(OffsiteCause.words(for: failure.output, status: failure.status))")
        }
    }

    @discardableResult
    private func run(_ arguments: String..., more: [String] = []) throws -> [UInt8] {
        try Self.explaining(arguments.prefix(2).joined(separator: " ")) {
            let program: PipedProgram = try start(arguments + more, .output, seconds: Self.stallSecondsMax)
            let output: [UInt8] = try program.read(Self.outputBytesMax)
            try program.finish()
            return output
        }
    }

    private func lines(_ output: [UInt8]) -> [String] {
        output.split(separator: UInt8(ascii: "\n")).map { String(decoding: $0, as: UTF8.self) }
    }

    private func path(_ name: String) -> String { OffsiteRemote.path(name, in: folder) }

    // MARK: Reading

    /// Reading takes no lock, so that the lock of a lost master delays no restore.
    func catalog() throws -> CopyCatalog {
        let snapshots: JSON = try JSON.parse(try run("restic", "snapshots", "--json", "--no-lock"))
        return CopyCatalog(snapshots.elements.compactMap { StoredCopy(snapshot: $0) })
    }

    func archive(of copy: StoredCopy) throws -> PipedProgram {
        let arguments: [String] = ["restic", "dump", "--no-lock", copy.id, "/\(StoredCopy.archive)"]
        return try start(arguments, .output, seconds: Self.streamStallSecondsMax)
    }

    // MARK: Writing

    /// Creates the repository if it is missing, and gives the `recipients` its password.
    func prepare(for recipients: [String]) throws {
        let encrypted: String = "\(scratch)/\(Self.passwordFile)"
        try BackupPrograms(scratch: scratch).encrypt("\(scratch)/password", recipients: recipients, to: encrypted)
        try run("rclone", "copyto", "--", encrypted, path(Self.passwordFile))
        if try !files(depth: 1).contains("config") { try run("restic", "init") }
        try awaitLocks()
    }

    /// Removes the locks of processes that have died, and waits for the restic of an interrupted backup to end. A lock
    /// that stays makes a later step fail.
    func awaitLocks() throws {
        func isFree() throws -> Bool { try !files(depth: 2).contains { $0.hasPrefix("locks/") } }
        try Wait(seconds: Self.lockSecondsMax, every: .seconds(2)).showing("the repository is unlocked").blocking {
            if try isFree() { return true }
            try run("restic", "unlock")
            return try isFree()
        }
    }

    private func files(depth: Int) throws -> [String] {
        lines(
            try run(
                "rclone", "lsf", "--recursive", "--max-depth=\(depth)", "--files-only", "--exclude=/data/**", "--",
                folder))
    }

    /// The program that takes the archive of a copy. Its output ends with what `snapshotID` reads.
    func receiver(for copy: StoredCopy) throws -> PipedProgram {
        let arguments: [String] =
            [
                "restic", "backup", "--json", "--quiet", "--host=tern", "--stdin",
                "--stdin-filename=\(StoredCopy.archive)"
            ]
            + copy.tags.map { "--tag=\($0)" }
        return try start(arguments, .input, seconds: Self.streamStallSecondsMax)
    }

    static func snapshotID(in output: String, bytes: Int) throws -> String {
        let line: Substring = output.split(byte: "\n").last { $0.contains("\"summary\"") } ?? "{}"
        let summary: JSON = try JSON.parse(String(line))
        guard let id = summary["snapshot_id"]?.string, summary["total_bytes_processed"]?.int == Int64(bytes) else {
            throw CommandFailure("restic has not saved the whole archive")
        }
        return id
    }

    /// Verifies the repository, and then lets the snapshots count.
    func accept(_ ids: [String]) throws {
        // An interrupted backup can leave half a pack, which no snapshot needs. So the check decides.
        let damage: CommandFailure? = try readBack()
        // The snapshots of a failed backup may lack packs, and would fail each check.
        let broken: [String] = try catalog().unverified.map(\.id).filter { !ids.contains(where: $0.hasPrefix) }
        try inBatches(broken) { try run("restic", "forget", more: $0) }
        do { try run("restic", "check", "--no-lock", "--with-cache") } catch {
            if let damage { throw damage }
            // Otherwise each further backup would rely on data that the remote has lost.
            try run("restic", "rebuild-index")
            throw CommandFailure("\(error). If this lasts, \(folder) is damaged: enable backups to another folder")
        }
        try inBatches(ids) { try run("restic", "tag", "--add=\(StoredCopy.wholeTag)", more: $0) }
    }

    func remove(_ copies: [StoredCopy]) throws {
        guard !copies.isEmpty else { return }
        try inBatches(copies.map(\.id)) { try run("restic", "forget", "--prune", more: $0) }
        if let damage = try readBack() { throw damage }
    }

    private func inBatches(_ ids: [String], _ body: ([String]) throws -> Void) rethrows {
        for start in stride(from: 0, to: ids.count, by: Self.idsPerCallMax) {
            try body(Array(ids.dropFirst(start).prefix(Self.idsPerCallMax)))
        }
    }

    /// Downloads the packs that no backup has read back yet, also those of an interrupted one. restic names a pack by the
    /// SHA-256 of its content, and `restic check` reads the other files. Damaged packs are taken out of the repository,
    /// and the result tells of them.
    private func readBack() throws -> CommandFailure? {
        let files: [String] = lines(try run("rclone", "lsf", "--recursive", "--files-only", "--", folder))
        let packs: [String] = files.filter { $0.wholeMatch(of: #/data/[0-9a-f]{2}/[0-9a-f]{64}/#) != nil }
        let known: Set<String> =
            files.contains(Self.verifiedFile) ? Set(lines(try run("rclone", "cat", "--", path(Self.verifiedFile)))) : []
        let (added, list): ([String], String) = (packs.filter { !known.contains($0) }, "\(scratch)/list")
        guard !added.isEmpty else { return nil }
        printProgress("reading back \(added.count) files")
        try Files.write(added.joined(separator: "\n") + "\n", to: list, mode: 0o600)
        let sums: Set<String> = Set(
            lines(try run("rclone", "hashsum", "sha256", "--download", "--files-from-raw", list, "--", folder)))
        let damaged: [String] = added.filter { !sums.contains("\(Files.lastComponent($0))  \($0)") }
        guard damaged.isEmpty else {
            for pack in damaged {
                try run("rclone", "moveto", "--", path(pack), path("damaged/\(Files.lastComponent(pack))"))
            }
            try run("restic", "rebuild-index")
            return CommandFailure("\(damaged.count) files came back from \(folder) with other data")
        }
        try Files.write(packs.joined(separator: "\n") + "\n", to: list, mode: 0o600)
        try run("rclone", "copyto", "--", list, path(Self.verifiedFile))
        return nil
    }
}
