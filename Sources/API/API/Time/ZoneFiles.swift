// Reads time zones from the system's tz database, in the directories where upstream looks. A zone name can never escape
// those directories.
import Glibc

package enum ZoneFiles {
    private static let directories = ["/usr/share/zoneinfo/", "/usr/share/lib/zoneinfo/", "/usr/lib/locale/TZ/"]
    private static let bytesMax = 1 << 20

    /// The zone of a name such as `Europe/Berlin`; nil when the database has none, or there is no database.
    package static func zone(_ name: String) -> ZoneRules? {
        if name.isEmpty || name == "UTC" { return .utc }
        let parts = name.split(byte: "/", omittingEmptySubsequences: false)
        guard !name.utf8.contains(0), !parts.contains(".."), !parts.contains(""), !name.contains(byte: "\\") else {
            return nil
        }
        for directory in directories {
            if let bytes = read(directory + name) { return ZoneRules(bytes) }
        }
        return nil
    }

    private static func read(_ path: String) -> [UInt8]? {
        // `e` closes the file on exec.
        guard let file = fopen(path, "re") else { return nil }
        defer { fclose(file) }
        var bytes = [UInt8](repeating: 0, count: 4096)
        var count = 0
        while true {
            let bytesRead = bytes.withUnsafeMutableBytes { fread($0.baseAddress! + count, 1, $0.count - count, file) }
            count += bytesRead
            if bytesRead == 0 { return ferror(file) == 0 ? Array(bytes[..<count]) : nil }
            if count == bytes.count {
                guard count < bytesMax else { return nil }
                bytes += [UInt8](repeating: 0, count: count)
            }
        }
    }
}
