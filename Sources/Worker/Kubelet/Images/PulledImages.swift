// Records on disk which images this kubelet pulled, and which pods may use them. Only these images may be
// garbage-collected. There is one file per image in `<root>/pulled-images`; files from earlier versions are empty.
import API
import Pods
import System

package struct PulledImages: Sendable {
    private static let bytesMax = 1 << 20
    private let directory: String
    /// The directory that records the pulls that have begun. After a crash their images count as pulled here.
    private let begun: String
    /// The paths of the records of this process's own running pulls.
    private var running: Set<String> = []

    package init(rootDirectory: String) {
        directory = rootDirectory + "/pulled-images"
        begun = rootDirectory + "/image-pulls"
    }

    private func path(_ id: String) -> String {
        directory + "/" + String(id.map { $0.isLetter || $0.isNumber ? $0 : "-" })
    }

    package func add(_ id: String, _ access: ImageAccess = .open) throws(FileError) {
        try Files.makeDirectory(directory, isDurable: true)
        // Write durably: a power failure could otherwise leave an empty file, which means that every pod may use the
        // image.
        try Files.write(access.json.serialized(), to: path(id), mode: 0o600, isDurable: true)
    }

    package func contains(_ id: String) -> Bool { Files.exists(path(id)) }

    /// The record of which credentials may use an image; nil if it was not pulled here. A malformed record allows no
    /// pod.
    package func access(_ id: String) throws(FileError) -> ImageAccess? {
        let path = path(id)
        guard Files.exists(path) else { return nil }
        let bytes = try Files.read(path, limit: Self.bytesMax)
        if bytes.isEmpty { return .open }
        do throws(JSONError) { return ImageAccess(json: try JSON.parse(bytes)) } catch { return ImageAccess() }
    }

    package func remove(_ id: String) throws(FileError) { try Files.remove(path(id)) }

    // MARK: pulls under way

    /// Records that a pull has begun, and returns the record's path. Pods with different credentials pull the same
    /// image separately, each with its own record.
    package mutating func begin(_ name: String) throws(FileError) -> String {
        try Files.makeDirectory(begun, isDurable: true)
        let hash = String(FNV.hash(name.utf8), radix: 16)
        var (path, number) = ("\(begun)/\(hash)", 1)
        while Files.exists(path) {
            path = "\(begun)/\(hash)-\(number)"
            number += 1
        }
        try Files.write(name, to: path, mode: 0o600, isDurable: true)
        running.insert(path)
        return path
    }

    package mutating func end(_ note: String) throws(FileError) {
        running.remove(note)
        try Files.remove(note)
    }

    /// Returns the pulls that a previous kubelet process began but did not finish, each with its record's path.
    package func interrupted() throws(FileError) -> [(note: String, name: String)] {
        guard Files.isDirectory(begun) else { return [] }
        var found: [(note: String, name: String)] = []
        for path in try Files.list(begun).map({ "\(begun)/\($0)" }) where !running.contains(path) {
            found.append((path, try Files.text(path, limit: Self.bytesMax)))
        }
        return found
    }
}
