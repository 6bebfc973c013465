// Finds, in the kernel's list of mounts, the volumes of a pod that another machine could write too. No I/O.
import API

package struct FencedVolumes: Hashable {
    /// The mount points of network file systems, which write nothing once they are synced.
    package private(set) var remote: [String] = []
    /// A disk's file system writes even when it is unmounted.
    package private(set) var hasAttachedDisk: Bool = false

    /// `root` is the kubelet's directory, without links.
    package init(pod uid: String, root: String, mountinfo: String) {
        var ownDevices: Set<Substring> = []
        var podDevices: Set<Substring> = []
        for line in mountinfo.split(byte: "\n") {
            // The device's number is the third field, the mount point the fifth, and the source the last but one.
            let fields: [Substring] = String(line).split(byte: " ")
            guard fields.count >= 9 else { continue }
            let (device, path) = (fields[2], String(fields[4]))
            if ["csi", "nfs"].contains(where: { path.hasPrefix("\(root)/pods/\(uid)/volumes/kubernetes.io~\($0)/") }) {
                let isDisk: Bool = !device.hasPrefix("0:") || fields[fields.count - 2].hasPrefix("/dev/")
                if isDisk { podDevices.insert(device) } else { remote.append(path) }

            } else if path == "/" || "\(root)/pods/".hasPrefix(path + "/") {
                ownDevices.insert(device)
            }
        }
        hasAttachedDisk = !podDevices.isSubset(of: ownDevices)
    }
}
