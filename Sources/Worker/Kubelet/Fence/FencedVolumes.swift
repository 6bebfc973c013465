// Finds, in the kernel's list of mounts, the volumes of a pod that another machine could write too. No I/O.
import API

/// The content of a pod's file in `FenceFolder.pods`. A volume can be written after it has left the pod's directory.
package struct FenceMark: Hashable {
    private static let released: String = "released"

    /// The device numbers of the pod's shared volumes.
    package var devices: Set<String>
    /// Whether the calls that unmount them have returned.
    package var isReleased: Bool

    package init(text: String) {
        devices = Set(text.split(separator: " ").map(String.init))
        isReleased = devices.remove(Self.released) != nil
    }

    package var text: String { (devices.sorted() + (isReleased ? [Self.released] : [])).joined(separator: " ") }
}

package struct FencedVolumes: Hashable {
    /// The numbers of those that are mounted.
    package private(set) var devices: Set<String> = []
    /// A mount point of each network file system, which writes nothing once it is synced.
    package private(set) var remote: [String] = []
    /// Why only a reset ends the writing; nil if a sync does.
    package private(set) var obstacle: String?

    /// `root` is the kubelet's directory, without links.
    package init(pod uid: String, _ mark: FenceMark, root: String, mountinfo: String) {
        // The device's number is the third field, the mount point the fifth, and the source the last but one.
        let mounts: [[String]] = mountinfo.split(byte: "\n").map { String($0).split(byte: " ").map(String.init) }.filter
        { $0.count >= 9 }
        let own: Set<String> = Set(
            mounts.filter { $0[4] == "/" || "\(root)/pods/".hasPrefix($0[4] + "/") }.map { $0[2] })
        let folders: [String] = ["csi", "nfs"].map { "\(root)/pods/\(uid)/volumes/kubernetes.io~\($0)/" }
        for fields in mounts where !own.contains(fields[2]) && fields[fields.count - 3] != "tmpfs" {
            let (device, path): (String, String) = (fields[2], fields[4])
            guard mark.devices.contains(device) || folders.contains(where: path.hasPrefix),
                devices.insert(device).inserted
            else { continue }
            // A disk's file system writes even when it is unmounted.
            let isDisk: Bool = !device.hasPrefix("0:") || fields[fields.count - 2].hasPrefix("/dev/")
            if isDisk { obstacle = "has an attached disk" } else { remote.append(path) }
        }
        if !mark.isReleased, !mark.devices.isSubset(of: devices) { obstacle = "has a volume that is being unmounted" }
    }
}
