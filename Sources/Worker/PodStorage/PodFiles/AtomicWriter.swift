// Updates the files of a ConfigMap, Secret, downward API or projected volume atomically. It writes all files to a new
// directory and then switches the symbolic link `..data` to it, so a reader never sees a mixture of old and new files.
// Names that would lead out of the volume are rejected.
import API
import Glibc
import Pods
import System

/// One file of a volume that `AtomicWriter` writes.
package struct ProjectedFile: Sendable, Equatable {
    package var bytes: [UInt8]
    package var mode: UInt32
    /// The file's owner; nil for root.
    package var user: UInt32?
    package init(bytes: [UInt8], mode: UInt32, user: UInt32? = nil) {
        self.bytes = bytes
        self.mode = mode
        self.user = user
    }
}

package enum AtomicWriter {
    /// Makes `directory` contain exactly `files`, and writes nothing if it already does. Returns whether it changed.
    /// `stamp` names the new version's directory, and `group` is the pod's `fsGroup`.
    @discardableResult
    package static func write(
        _ files: [String: ProjectedFile], to directory: String, group: gid_t?, stamp: Nanoseconds
    )
        throws(FileError) -> Bool
    {
        for name in files.keys { guard isSafe(name) else { throw FileError("project", name, EINVAL) } }
        // `TenantDirectory` keeps all paths inside the volume, even if the pod changes it meanwhile.
        let volume = try TenantDirectory(directory)
        let oldVersion = volume.readLink("..data")
        if let oldVersion, hasSameContent(files, volume, oldVersion) { return false }
        let version = "..\(stamp)"
        // `.refused` makes a symbolic link in the path an error, and `making` is the mode of missing directories.
        let target = try volume.directory(version, links: .refused, making: group == nil ? 0o755 : 0o2755)
        do throws(FileError) {
            for (name, file) in files.sorted(by: { $0.key < $1.key }) { try writeFile(name, file, target, group) }
        } catch {
            try volume.remove(version)
            throw error
        }
        // Replacing the link `..data` switches all files to the new version at once.
        try volume.link(version, at: "..data")
        try linkTopLevelNames(files.keys, volume)
        // The pod may have changed the link, so remove its target only if that is the name of an older version.
        if let oldVersion, isVersion(oldVersion), oldVersion != version,
            !VersionPins.postponeRemoval(of: oldVersion, in: volume)
        {
            try volume.remove(oldVersion)
        }
        return true
    }

    /// Whether `name` can be that of a version's directory.
    static func isVersion(_ name: String) -> Bool {
        name.hasPrefix(bytes: "..") && name != ".." && !name.contains(byte: "/")
    }

    /// The files without `.` and empty steps in their paths, which the API allows: `./a//b/` is `a/b`.
    static func withCleanPaths(_ files: [String: ProjectedFile]) -> [String: ProjectedFile] {
        func clean(_ path: String) -> String {
            path.utf8.first == UInt8(ascii: "/") ? path : path.pathSteps.filter { $0 != "." }.joined(separator: "/")
        }
        return Dictionary(files.sorted { $0.key < $1.key }.map { (clean($0.key), $0.value) }) { $1 }
    }

    /// Whether `name` is a relative path that stays inside its directory and does not begin with `..`.
    package static func isSafe(_ name: String) -> Bool {
        let parts = name.split(byte: "/", omittingEmptySubsequences: false)
        return !name.isEmpty && !name.hasPrefix(bytes: "..")
            && parts.allSatisfy { !$0.isEmpty && $0 != ".." && $0 != "." && !$0.utf8.contains(0) }
    }

    private static func writeFile(
        _ name: String, _ file: ProjectedFile, _ target: TenantDirectory, _ group: gid_t?
    )
        throws(FileError)
    {
        let folder = try target.directory(
            Files.parent(of: name), links: .refused, making: group == nil ? 0o755 : 0o2755)
        try folder.write(
            file.bytes, to: Files.lastComponent(name), mode: mode_t(file.mode), user: file.user, group: group)
    }

    /// Links each top-level name to its counterpart under `..data`, and removes names that are no longer projected.
    /// Directories stay: containers have them mounted as a subPath, or other volumes mounted on them.
    private static func linkTopLevelNames(_ names: some Sequence<String>, _ volume: TenantDirectory) throws(FileError) {
        let topLevelNames = Set(names.compactMap { $0.pathSteps.first })
        for topLevelName in topLevelNames.sorted() where volume.readLink(topLevelName) != "..data/" + topLevelName {
            if volume.status(topLevelName)?.isDirectory == true { continue }
            // `link` adds a suffix for its temporary name, which the longest keys have no room for.
            try volume.link("..data/" + topLevelName, at: "..link")
            try volume.rename("..link", to: topLevelName)
        }
        for name in try volume.names() where !name.hasPrefix(bytes: "..") && !topLevelNames.contains(name) {
            if volume.status(name)?.isDirectory != true { try volume.remove(name) }
        }
    }

    /// Whether the directory `version` contains exactly `files`. An unreadable file counts as a difference.
    private static func hasSameContent(
        _ files: [String: ProjectedFile], _ volume: TenantDirectory, _ version: String
    ) -> Bool {
        do throws(FileError) {
            let versionDirectory = try volume.directory(version, links: .refused)
            var count = 0
            try versionDirectory.forEachFile { entry throws(FileError) in
                if !entry.status.isDirectory { count += 1 }
                // Stop descending into directories once there are too many files.
                return count <= files.count
            }
            guard count == files.count else { return false }
            for (name, file) in files {
                let opened = try versionDirectory.open(name, links: .refused)
                guard let status = opened.status, status.permissions == file.mode,
                    status.user == (file.user ?? status.user),
                    try Files.read(opened.openForReading(), limit: file.bytes.count + 1) == file.bytes
                else { return false }
            }
            return true
        } catch { return false }
    }
}
