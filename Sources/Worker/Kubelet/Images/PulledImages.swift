// Records on disk which images this kubelet pulled, and which pods may use them. Only these images may be
// garbage-collected. There is one file per image in `<root>/pulled-images`, which `92dc8c1` left empty.
// The time of a file's last change is that of its image's last use.
import API
import Glibc
import Pods
import System

package struct PulledImages: Sendable {
    private static let bytesMax = 1 << 20
    private let directory: String
    /// The directory with a marker file for each unfinished pull. After a crash their images count as pulled here.
    private let markerDirectory: String
    /// The paths of the markers of this process's own running pulls.
    private var running: Set<String> = []

    package init(rootDirectory: String) {
        directory = rootDirectory + "/pulled-images"
        markerDirectory = rootDirectory + "/image-pulls"
    }

    private func path(_ id: String) -> String {
        directory + "/" + String(id.map { $0.isLetter || $0.isNumber ? $0 : "-" })
    }

    /// Records that the image was pulled here. The default, `.open`, lets every pod use it.
    package func add(_ id: String, _ access: ImageAccess = .open) throws(FileError) {
        try Files.makeDirectory(directory, isDurable: true)
        // Write durably: a power failure could otherwise leave an empty file, which means that every pod may use the
        // image.
        try Files.write(access.json.serialized(), to: path(id), mode: 0o600, isDurable: true)
    }

    package func contains(_ id: String) -> Bool { Files.status(path(id)) != nil }

    /// The record of which credentials may use an image; nil if it was not pulled here. A malformed record allows no
    /// pod.
    package func access(_ id: String) throws(FileError) -> ImageAccess? {
        let path = path(id)
        guard Files.exists(path) else { return nil }
        let bytes = try Files.read(path, limit: Self.bytesMax)
        if bytes.isEmpty { return .open }
        do throws(JSONError) { return ImageAccess(json: try JSON.parse(bytes)) } catch { return ImageAccess() }
    }

    /// Records that the image is in use now. An image that was not pulled here has no record, and gets none.
    package func recordUse(_ id: String) throws(FileError) {
        guard utimes(path(id), nil) == 0 || errno == ENOENT else { throw FileError("utimes", path(id)) }
    }

    /// When the image was last pulled or used, in seconds since 1970; nil if that is unknown.
    package func lastUse(_ id: String) -> Double? {
        var status = stat()
        guard stat(path(id), &status) == 0 else { return nil }
        return Double(status.st_mtim.tv_sec) + Double(status.st_mtim.tv_nsec) / 1e9
    }

    package func remove(_ id: String) throws(FileError) { try Files.remove(path(id)) }

    // MARK: pulls under way

    /// Records that a pull has begun, and returns its marker's path. Pods with different credentials pull the same
    /// image separately, each with its own marker.
    package mutating func begin(_ name: String) throws(FileError) -> String {
        try Files.makeDirectory(markerDirectory, isDurable: true)
        let hash = String(FNV.hash(name.utf8), radix: 16)
        var (path, number) = ("\(markerDirectory)/\(hash)", 1)
        while Files.status(path) != nil {
            path = "\(markerDirectory)/\(hash)-\(number)"
            number += 1
        }
        try Files.write(name, to: path, mode: 0o600, isDurable: true)
        running.insert(path)
        return path
    }

    /// Removes the marker that `begin` returned.
    package mutating func end(_ marker: String) throws(FileError) {
        running.remove(marker)
        try Files.remove(marker)
    }

    /// Returns the pulls that a previous kubelet process began but did not finish, each with its marker's path.
    package func interrupted() throws(FileError) -> [(marker: String, name: String)] {
        guard Files.isDirectory(markerDirectory) else { return [] }
        var pulls: [(marker: String, name: String)] = []
        for path in try Files.list(markerDirectory).map({ "\(markerDirectory)/\($0)" }) where !running.contains(path) {
            pulls.append((path, try Files.text(path, limit: Self.bytesMax)))
        }
        return pulls
    }
}
