// Tracks which pods use each volume, with directories inside each pod's directory. They are removed after the pod's
// last container. So the record survives a restart of the kubelet, and includes pods that the API no longer has.
import API
import System

struct LocalVolumeUsage: Sendable {
    /// The folder of a pod that has a directory for each PersistentVolume with this mark.
    private enum Mark: String {
        /// The pod uses a local volume, which is mounted on this directory.
        case user = "volumes/kubernetes.io~local-volume"
        /// The pod's `fsGroup` is being applied to the volume.
        case ownershipChange = "volume-marks/unfinished"
        /// The pod holds a volume of any type with the mode ReadWriteOncePod.
        case onlyUser = "volume-marks/exclusive"
    }

    private let podsDirectory: String

    init(rootDirectory: String) { podsDirectory = rootDirectory + "/pods" }

    private func path(_ mark: Mark, _ volume: String, _ uid: String) -> String {
        "\(podsDirectory)/\(uid)/\(mark.rawValue)/\(volume)"
    }

    /// Reads only the folders, since a mounted volume may not answer.
    private func pods(with mark: Mark, for volume: String) throws(FileError) -> [String] {
        guard Files.isDirectory(podsDirectory) else { return [] }
        var uids: [String] = []
        for uid in try Files.list(podsDirectory) {
            let folder: String = Files.parent(of: path(mark, volume, uid))
            if Files.isDirectory(folder), try Files.list(folder).contains(volume) { uids.append(uid) }
        }
        return uids
    }

    /// The uids of the pods that use the volume.
    func users(of volume: String) throws(FileError) -> [String] { try pods(with: .user, for: volume) }

    /// The names of the PersistentVolumes that the pod uses.
    func volumes(of uid: String) -> [String] { Files.names(in: "\(podsDirectory)/\(uid)/\(Mark.user.rawValue)") }

    func addUser(_ volume: String, by uid: String) throws(FileError) {
        try Files.makeDirectory(mountPoint(volume, of: uid))
    }

    /// Where Kubernetes mounts a local volume for a pod, and where backup tools look for its files.
    func mountPoint(_ volume: String, of uid: String) -> String { path(.user, volume, uid) }

    func isMounted(_ volume: String, for uid: String) throws(FileError) -> Bool {
        let path: String = mountPoint(volume, of: uid)
        return try Files.mountPoints(below: Files.parent(of: path)).contains(path)
    }

    /// Whether some pod has this very directory mounted as the volume.
    func isInUse(_ directory: String, as volume: String) throws(FileError) -> Bool {
        try users(of: volume).contains { ReadyVolume.isSame(directory, mountPoint(volume, of: $0)) }
    }

    /// Records the pod as the volume's only user. Returns false if another pod is.
    func addOnlyUser(_ volume: String, by uid: String) throws(FileError) -> Bool {
        guard try pods(with: .onlyUser, for: volume).allSatisfy({ $0 == uid }) else { return false }
        try Files.makeDirectory(path(.onlyUser, volume, uid))
        return true
    }

    /// Records that the pod uses the volume. Returns whether it must set the files' group: if it is the first user, or
    /// if a previous kubelet process ended before that was done.
    func beginOwnershipChange(_ volume: String, by uid: String) throws(FileError) -> Bool {
        let mark: String = path(.ownershipChange, volume, uid)
        // Releases that mount nothing on the mount point keep this mark inside it.
        let isMounted: Bool = try isMounted(volume, for: uid)
        let hasOldMark: Bool = !isMounted && Files.isDirectory(mountPoint(volume, of: uid) + "/unfinished")
        if try users(of: volume).isEmpty || hasOldMark { try Files.makeDirectory(mark) }
        try addUser(volume, by: uid)
        return Files.isDirectory(mark)
    }

    func endOwnershipChange(_ volume: String, by uid: String) throws(FileError) {
        try Files.removeTree(path(.ownershipChange, volume, uid))
    }
}
