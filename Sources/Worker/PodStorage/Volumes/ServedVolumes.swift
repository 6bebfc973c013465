// The volumes of one pod that another process serves: those of CSI drivers, and NFS shares. A shutdown releases them
// while their servers still run. Nothing here removes a file.
import CLinux
import Glibc
import System

package struct ServedVolumes: Sendable {
    private let podDirectory: String
    private var shares: String { "\(podDirectory)/volumes/kubernetes.io~nfs" }
    private var driverMounts: String { "\(podDirectory)/volumes/kubernetes.io~csi" }

    package init(podDirectory: String) { self.podDirectory = podDirectory }

    /// Reads only the folders, since a mounted volume may not answer.
    package var isEmpty: Bool {
        [shares, driverMounts, "\(podDirectory)/volumeDevices/kubernetes.io~csi"].allSatisfy {
            Files.names(in: $0).isEmpty
        }
    }

    /// Writes the cached data of the volumes that are still mounted. It blocks while a server does not answer.
    package func sync() throws(FileError) {
        for path in try Files.mountPoints(below: driverMounts) {
            let descriptor = open(path, O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC)
            guard descriptor >= 0 else { throw FileError("open", path) }
            defer { close(descriptor) }
            guard tern_sync_file_system(descriptor) == 0 else { throw FileError("sync", path) }
        }
    }

    /// The last unmount of a share writes its cached data, so the subPaths, which keep it mounted, go first.
    package func unmountShares() throws(FileError) {
        for folder in ["\(podDirectory)/volume-subpaths", shares] {
            for path in try Files.mountPoints(below: folder).reversed() { try Files.unmount(path) }
        }
    }
}
