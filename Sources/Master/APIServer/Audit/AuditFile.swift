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

    private let settings: AuditFileSettings
    private let folder: String
    private let stem: String
    private let ending: String
    private var file: Int32 = -1
    private var size = 0
    /// Whether the last write left an incomplete line, so that the next write must begin with a newline.
    private var isTorn = false
    private let now: @Sendable () -> Double

    package init(_ settings: AuditFileSettings, now: @escaping @Sendable () -> Double = { Timestamp.nowSeconds() }) {
        self.settings = settings
        self.now = now
        let slash = settings.path.lastIndex(of: "/")
        folder = slash.map { $0 == settings.path.startIndex ? "/" : String(settings.path[..<$0]) } ?? "."
        let name = slash.map { settings.path[settings.path.index(after: $0)...] } ?? settings.path[...]
        let dot = name.lastIndex(of: ".") ?? name.endIndex
        stem = String(name[..<dot]) + "-"
        ending = String(name[dot...])
    }

    private var isOutput: Bool { settings.path == "-" }
    private var bytesMax: Int { max(1, settings.megabytesMax) << 20 }

    package mutating func write(_ line: [UInt8]) throws(Failure) {
        if file < 0 { try open() }
        if !isOutput && size > 0 && size + line.count > bytesMax { try rotate() }
        var rest = (isTorn ? [UInt8(ascii: "\n")] + line : line)[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(file, $0.baseAddress, $0.count) }
            if count < 0 && errno == EINTR { continue }
            guard count > 0 else { throw Failure("writing \(settings.path)") }
            isTorn = count < rest.count
            rest = rest.dropFirst(count)
            size += count
        }
    }

    private mutating func open() throws(Failure) {
        if isOutput {
            file = STDOUT_FILENO
            return
        }
        makeFolder()
        let opened = Glibc.open(settings.path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
        guard opened >= 0 else { throw Failure("opening \(settings.path)") }
        file = opened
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
        close(file)
        file = -1
        let time = Timestamp.microText(now())
        let stamp = String(time.dropLast(4)).map { $0 == ":" ? "-" : String($0) }.joined()
        guard rename(settings.path, "\(folder)/\(stem)\(stamp)\(ending)") == 0 else {
            throw Failure("renaming \(settings.path)")
        }
        removeOld()
        try open()
    }

    /// The time in the name of a rotated file.
    private func time(_ name: String) -> Double? {
        guard name.hasPrefix(stem), name.hasSuffix(ending), name.utf8.count == stem.utf8.count + ending.utf8.count + 23
        else { return nil }
        let text = Array(name.dropFirst(stem.count).prefix(23))
        let clock = text.enumerated().map { place, character in
            place > 10 && character == "-" ? ":" : String(character)
        }
        return Timestamp.parse(clock.joined() + "Z")
    }

    private func removeOld() {
        guard let handle = opendir(folder) else { return }
        defer { closedir(handle) }
        var found: [(name: String, time: Double)] = []
        while let entry = readdir(handle) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if let time = time(name) { found.append((name, time)) }
        }
        let oldest = settings.ageDaysMax > 0 ? now() - Double(settings.ageDaysMax) * 86_400 : -.infinity
        for (place, old) in found.sorted(by: { $0.time > $1.time }).enumerated()
        where old.time < oldest || (settings.backupsMax > 0 && place >= settings.backupsMax) {
            unlink("\(folder)/\(old.name)")
        }
    }
}
