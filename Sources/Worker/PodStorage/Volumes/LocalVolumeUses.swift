// Tracks which pods use each local volume, with an empty marker directory inside each pod's directory. The marker is
// removed after the pod's last container. So the record survives a restart of the kubelet, and includes pods that the
// API no longer has.
import API
import System

struct LocalVolumeUses: Sendable {
    private let podsDirectory: String
    /// The name of the marker that exists while a pod's `fsGroup` is being applied to the volume.
    private static let unfinished = "unfinished"

    init(rootDirectory: String) { podsDirectory = rootDirectory + "/pods" }

    private func mark(_ volume: String, _ uid: String) -> String {
        "\(podsDirectory)/\(uid)/volumes/kubernetes.io~local-volume/\(volume)"
    }

    /// The uids of the pods that use the volume.
    func users(of volume: String) throws(FileError) -> [String] {
        guard Files.isDirectory(podsDirectory) else { return [] }
        return try Files.list(podsDirectory).filter { Files.isDirectory(mark(volume, $0)) }
    }

    func begin(_ volume: String, by uid: String) throws(FileError) { try Files.makeDirectory(mark(volume, uid)) }

    /// Records that the pod uses the volume. Returns whether it must set the files' group: if it is the first user, or
    /// if a previous kubelet process ended before that was done.
    func beginOwning(_ volume: String, by uid: String) throws(FileError) -> Bool {
        let (mark, users) = (mark(volume, uid), try users(of: volume))
        guard users.isEmpty || Files.isDirectory("\(mark)/\(Self.unfinished)") else {
            try begin(volume, by: uid)
            return false
        }
        try Files.makeDirectory("\(mark)/\(Self.unfinished)")
        return true
    }

    func endOwning(_ volume: String, by uid: String) throws(FileError) {
        try Files.removeTree("\(mark(volume, uid))/\(Self.unfinished)")
    }
}
