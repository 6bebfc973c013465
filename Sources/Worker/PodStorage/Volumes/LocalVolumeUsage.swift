// Tracks which pods use each local volume, with an empty marker directory inside each pod's directory. The marker is
// removed after the pod's last container. So the record survives a restart of the kubelet, and includes pods that the
// API no longer has.
import API
import System

struct LocalVolumeUsage: Sendable {
    private let podsDirectory: String
    /// The name of the marker that exists while a pod's `fsGroup` is being applied to the volume.
    private static let ownershipChangeMarker = "unfinished"

    init(rootDirectory: String) { podsDirectory = rootDirectory + "/pods" }

    private func markerPath(_ volume: String, _ uid: String) -> String {
        "\(podsDirectory)/\(uid)/volumes/kubernetes.io~local-volume/\(volume)"
    }

    /// The uids of the pods that use the volume.
    func users(of volume: String) throws(FileError) -> [String] {
        guard Files.isDirectory(podsDirectory) else { return [] }
        return try Files.list(podsDirectory).filter { Files.isDirectory(markerPath(volume, $0)) }
    }

    func addUser(_ volume: String, by uid: String) throws(FileError) {
        try Files.makeDirectory(markerPath(volume, uid))
    }

    /// Records that the pod uses the volume. Returns whether it must set the files' group: if it is the first user, or
    /// if a previous kubelet process ended before that was done.
    func beginOwnershipChange(_ volume: String, by uid: String) throws(FileError) -> Bool {
        let marker = markerPath(volume, uid)
        let users = try users(of: volume)
        guard users.isEmpty || Files.isDirectory("\(marker)/\(Self.ownershipChangeMarker)") else {
            try addUser(volume, by: uid)
            return false
        }
        try Files.makeDirectory("\(marker)/\(Self.ownershipChangeMarker)")
        return true
    }

    func endOwnershipChange(_ volume: String, by uid: String) throws(FileError) {
        try Files.removeTree("\(markerPath(volume, uid))/\(Self.ownershipChangeMarker)")
    }
}
