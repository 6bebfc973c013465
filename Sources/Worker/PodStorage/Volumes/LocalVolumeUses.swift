// Which pods of this node use a volume that is a directory here: an empty directory below each pod's own, which goes
// after the pod's last container. So it also counts pods that the API no longer has, and outlives the kubelet.
import API
import System

struct LocalVolumeUses: Sendable {
    private let podsDirectory: String
    /// In the directory of a pod that is about to give the volume's files to its group.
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

    /// Notes that the pod uses the volume. Returns whether it has to give the files to its group: it is the first one,
    /// or an earlier kubelet ended before it had done so.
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
