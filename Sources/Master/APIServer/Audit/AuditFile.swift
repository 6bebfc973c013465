// The file of the audit log. Lines are appended. A full file is renamed as by kube-apiserver, from `audit.log` to
// `audit-2026-01-02T15-04-05.000.log`, and a new one begins. Old files are deleted by number and age. Calls block on
// the disk: only the log's writer makes them.
import API
import Glibc

package struct AuditFile: Sendable {
    package struct Failure: Error, CustomStringConvertible {
        package let action: String
        package let code: Int32
        package var description: String { "\(action): \(String(cString: strerror(code)))" }
        package init(_ action: String) {
            self.action = action
            code = errno
        }
    }

    /// The lengths of `2026-01-02T15-04-05.000` and of its date.
    private static let stampLength = 23
    private static let dateLength = 10

    private let settings: AuditFileSettings
    private let folder: String
    /// For `audit.log`, these are `audit-` and `.log`.
    private let backupPrefix: String
    private let fileExtension: String
    /// The file descriptor; -1 while the file is not open.
    private var descriptor: Int32 = -1
    private var size = 0
    /// Whether the last write left an incomplete line, so that the next write must begin with a newline.
    private var hasPartialLine = false
    private let now: @Sendable () -> Double

    package init(_ settings: AuditFileSettings, now: @escaping @Sendable () -> Double = { Timestamp.nowSeconds() }) {
        self.settings = settings
        self.now = now
        let slash = settings.path.lastIndex(of: "/")
        folder = slash.map { $0 == settings.path.startIndex ? "/" : String(settings.path[..<$0]) } ?? "."
        let name = slash.map { settings.path[settings.path.index(after: $0)...] } ?? settings.path[...]
        let dot = name.lastIndex(of: ".") ?? name.endIndex
        backupPrefix = String(name[..<dot]) + "-"
        fileExtension = String(name[dot...])
    }

    private var isStandardOutput: Bool { settings.path == "-" }
    private var bytesMax: Int { max(1, settings.megabytesMax) << 20 }

    package mutating func write(_ line: [UInt8]) throws(Failure) {
        if descriptor < 0 { try open() }
        if !isStandardOutput && size > 0 && size + line.count > bytesMax { try rotate() }
        var unwritten = (hasPartialLine ? [UInt8(ascii: "\n")] + line : line)[...]
        while !unwritten.isEmpty {
            let count = unwritten.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count < 0 && errno == EINTR { continue }
            guard count > 0 else { throw Failure("writing \(settings.path)") }
            hasPartialLine = count < unwritten.count
            unwritten = unwritten.dropFirst(count)
            size += count
        }
    }

    private mutating func open() throws(Failure) {
        if isStandardOutput {
            descriptor = STDOUT_FILENO
            return
        }
        makeFolder()
        let opened = Glibc.open(settings.path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
        guard opened >= 0 else { throw Failure("opening \(settings.path)") }
        descriptor = opened
        size = max(0, Int(lseek(opened, 0, SEEK_END)))
    }

    /// Makes the missing folders. If that fails, opening the file reports the error.
    private func makeFolder() {
        var path = folder.hasPrefix("/") ? "/" : ""
        for part in folder.split(separator: "/") {
            path += "\(part)/"
            mkdir(path, 0o755)
        }
    }

    private mutating func rotate() throws(Failure) {
        close(descriptor)
        descriptor = -1
        let time = Timestamp.microText(now())
        // Cuts the microseconds to milliseconds, and drops the final `Z`.
        let stamp = String(time.dropLast(4)).map { $0 == ":" ? "-" : String($0) }.joined()
        guard rename(settings.path, "\(folder)/\(backupPrefix)\(stamp)\(fileExtension)") == 0 else {
            throw Failure("renaming \(settings.path)")
        }
        removeOldBackups()
        try open()
    }

    /// The time in the name of a rotated file.
    private func rotationTime(_ name: String) -> Double? {
        guard name.hasPrefix(backupPrefix), name.hasSuffix(fileExtension),
            name.utf8.count == backupPrefix.utf8.count + fileExtension.utf8.count + Self.stampLength
        else { return nil }
        let text = Array(name.dropFirst(backupPrefix.count).prefix(Self.stampLength))
        let rfc3339 = text.enumerated().map { index, character in
            index > Self.dateLength && character == "-" ? ":" : String(character)
        }
        return Timestamp.parse(rfc3339.joined() + "Z")
    }

    private func removeOldBackups() {
        guard let handle = opendir(folder) else { return }
        defer { closedir(handle) }
        var backups: [(name: String, time: Double)] = []
        while let entry = readdir(handle) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if let time = rotationTime(name) { backups.append((name, time)) }
        }
        let secondsPerDay = 86_400.0
        let cutoff = settings.ageDaysMax > 0 ? now() - Double(settings.ageDaysMax) * secondsPerDay : -.infinity
        for (index, backup) in backups.sorted(by: { $0.time > $1.time }).enumerated()
        where backup.time < cutoff || (settings.backupsMax > 0 && index >= settings.backupsMax) {
            unlink("\(folder)/\(backup.name)")
        }
    }
}
