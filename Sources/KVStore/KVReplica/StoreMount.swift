// Keeps a store whose disk is unmounted from starting again in the directory below. The file `DIRECTORY.mount`, beside
// the data directory and on another file system, names the mount point that the store waits for.
import Logging
import System

package struct StoreMount: Sendable {
    /// The innermost mount point above the data directory.
    let point: String
    /// The number of file systems that are stacked there.
    private let depth: Int

    /// Nil for a directory on the root file system.
    init?(of directory: String) throws(FileError) {
        let (path, points): (String, [String]) = ((Files.realPath(directory) ?? directory) + "/", try Self.points())
        guard let point = points.filter({ path.hasPrefix($0 + "/") }).max(by: { $0.count < $1.count }) else {
            return nil
        }
        (self.point, depth) = (point, points.count { $0 == point })
    }

    private static func points() throws(FileError) -> [String] { try Files.mountPoints(below: "") }

    func isMounted() throws(FileError) -> Bool { try Self.points().count { $0 == point } >= depth }

    static func recordPath(_ directory: String) -> String {
        directory.reversed().drop { $0 == "/" }.reversed().map(String.init).joined() + ".mount"
    }

    /// Writes the record, if it would not vanish with the store. That is so for a data directory that is a mount point
    /// or a link to another disk, and for any once its disk is unmounted.
    func record(beside directory: String) throws(FileError) {
        let path: String = Self.recordPath(directory), parent: String = Files.parent(of: path)
        if try isMounted(), try StoreMount(of: parent.isEmpty ? "." : parent)?.point == point { return }
        if Files.exists(path), try Files.text(path) == point + "\n" { return }
        if !parent.isEmpty { try Files.makeDirectory(parent, mode: 0o700, isDurable: true) }
        try Files.write(point + "\n", to: path, mode: 0o600, isDurable: true)
    }

    /// Why the store in this directory must not be opened yet; nil if its disk is mounted, or it has none of its own.
    package static func obstacle(to directory: String) throws(FileError) -> String? {
        let path: String = recordPath(directory)
        guard Files.exists(path) else { return nil }
        let point = String(try Files.text(path).prefix { $0 != "\n" })
        guard try !points().contains(point) else { return nil }
        return "its store waits for the disk at \(point): mount it, or delete \(path) if that disk is gone for good"
    }

    /// Returns once nothing keeps the store from being opened.
    package static func wait(for directory: String, _ logger: Logger) async throws {
        guard let reason = try obstacle(to: directory) else { return }
        logger.error("\(reason)")
        while try obstacle(to: directory) != nil { try await Task.sleep(for: .seconds(1)) }
    }
}
