// Applies a pod's `fsGroup` to a volume: every file becomes readable and writable for the group, and new files inherit
// it. Other pods may write to the volume meanwhile, so a path that leads out of it is never followed.
import Glibc
import Logging
import NodeHost
import System

enum VolumeOwnership {
    /// The time limit for changing a volume's ownership, which takes long for a large volume. The pod waits meanwhile.
    private static let timeoutSeconds: Int64 = 24 * 3600

    /// Sets the group of a volume's files. With `skipIfRootMatches`, a volume whose root directory has the right group
    /// and mode is skipped.
    static func setGroup(_ path: String, to group: gid_t, skipIfRootMatches: Bool) async throws {
        // The closure runs on its own thread. "chown" and `path` only label errors.
        try await TimedFileOperation.run("chown", path, seconds: timeoutSeconds) {
            let volume = try TenantDirectory(path)
            let root = try volume.open(".")
            if skipIfRootMatches, let fileStatus = root.status, fileStatus.group == group,
                (fileStatus.permissions & requiredMode(of: fileStatus)) == requiredMode(of: fileStatus)
            {
                return
            }
            // As in Kubernetes, the pod starts although files refuse the change, as on NFS with `root_squash`.
            var refusals: (count: Int, first: FileError?) = (0, nil)
            func change(_ file: OpenFile) {
                do throws(FileError) { try setGroup(file, group) } catch {
                    refusals = (refusals.count + 1, refusals.first ?? error)
                }
            }
            try volume.forEachFile { entry throws(FileError) in
                if let file = try entry.open() { change(file) }
                // Returning true descends into a directory.
                return true
            }
            // The root is changed last, so that an interrupted run is repeated in full.
            change(root)
            guard let first = refusals.first else { return }
            Logger(label: "tern.worker").warning(
                "failed to apply fsGroup to some files",
                metadata: ["volume": "\(path)", "files": "\(refusals.count)", "error": "\(first)"])
        }
    }

    /// The permission bits to add: read and write for owner and group, plus execute and setgid for a directory.
    private static func requiredMode(of fileStatus: FileStatus) -> UInt32 { fileStatus.isDirectory ? 0o2770 : 0o660 }

    private static func setGroup(_ file: OpenFile, _ group: gid_t) throws(FileError) {
        guard let fileStatus = file.status, !fileStatus.hasFileType(S_IFLNK) else { return }
        try file.changeOwner(group: group)
        try file.changeMode(mode_t(fileStatus.permissions | requiredMode(of: fileStatus)))
    }
}
