// The file names of backups. They sort chronologically, and no other file matches their pattern. No I/O.
import API

package struct BackupName: Hashable, Sendable {
    /// The name of the snapshot inside a backup.
    package static let store = "store.db"
    package var file: String

    /// `time` has the form 2026-01-31T13:00:00Z.
    package init(_ time: String) { file = "tern-\(time.filter { $0 != ":" && $0 != "-" }).tar.gz" }

    /// The start time of the newest backup among these file names, in seconds since 1970.
    package static func newest(_ names: [String]) -> Double? {
        // With `keep: 0`, `surplus` returns all backups, the newest last.
        guard let name = surplus(names, keep: 0).last else { return nil }
        // The digits are YYYYMMDDhhmmss.
        let digits = name.dropFirst("tern-".count).filter(\.isNumber).map(String.init)
        func part(_ range: Range<Int>) -> String { digits[range].joined() }
        return Timestamp.parse(
            "\(part(0..<4))-\(part(4..<6))-\(part(6..<8))T\(part(8..<10)):\(part(10..<12)):\(part(12..<14))Z")
    }

    /// The backups in a directory except for the newest `keep`, the oldest first. Encrypted ones count too.
    package static func surplus(_ names: [String], keep: Int) -> [String] {
        let backups = names.filter { $0.wholeMatch(of: #/tern-\d{8}T\d{6}Z\.tar\.gz(?:\.age)?/#) != nil }.sorted()
        return Array(backups.dropLast(max(0, keep)))
    }

    /// The backups that can go once `newest` is made. Later names stay, because a clock was or is wrong.
    package static func surplus(_ names: [String], keep: Int, newest: String) -> [String] {
        surplus(names.filter { $0 < newest }, keep: keep - 1)
    }
}
