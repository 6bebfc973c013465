// The files in memory through which a kubelet and the guard process work together. A reboot empties them.
import Glibc
import System

package struct FenceFolder: Sendable {
    package enum Lock: String {
        /// The guard holds it while the watchdog is armed.
        case guarding
        /// The kubelet shares it while it mounts volumes or starts containers.
        case starting
        /// `tern stop` holds it while it ends all containers.
        case stopping
    }

    package let path: String
    package let kubeletDirectory: String

    package init(path: String = "/run/tern-fence", kubeletDirectory: String = "/var/lib/kubelet") {
        (self.path, self.kubeletDirectory) = (path, Files.realPath(kubeletDirectory) ?? kubeletDirectory)
    }

    /// The text of a `FencePermit`.
    package var permit: String { "\(path)/permit" }
    /// A `FenceMark` for each fenced pod that may have processes or mounts, named by its UID.
    package var pods: String { "\(path)/pods" }

    package func mark(of uid: String) throws(FileError) -> FenceMark {
        var mark: FenceMark = FenceMark(text: try Files.text("\(pods)/\(uid)"))
        // Housekeeping removes the directory of a pod that was deleted while no worker ran. Other errors prove nothing.
        if access("\(kubeletDirectory)/pods/\(uid)", F_OK) != 0, errno == ENOENT { mark.isReleased = true }
        return mark
    }

    package func volumes(of uid: String) throws(FileError) -> FencedVolumes {
        FencedVolumes(
            pod: uid, try mark(of: uid), root: kubeletDirectory, mountinfo: try Files.text("/proc/self/mountinfo"))
    }

    /// Notes the volumes that a pod has mounted now. The guard removes a released mark when the last of them has gone.
    package func update(_ uid: String, isReleased: Bool) throws(FileError) {
        guard Files.exists("\(pods)/\(uid)") else { return }
        var mark: FenceMark = FenceMark(text: "")
        (mark.devices, mark.isReleased) = (try volumes(of: uid).devices, isReleased)
        try Files.writeInPlace(Array(mark.text.utf8), to: "\(path)/\(uid)")
        try Files.rename("\(path)/\(uid)", to: "\(pods)/\(uid)")
    }

    /// Takes a lock until the result is released. `mode` is that of flock(2); nil if `LOCK_NB` finds it taken.
    package func lock(_ lock: Lock, _ mode: Int32) throws(FileError) -> OpenFile? {
        try Files.makeDirectory(pods, mode: 0o700)
        let name: String = "\(path)/\(lock.rawValue)"
        let descriptor: Int32 = open(name, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw FileError("open", name) }
        let file: OpenFile = OpenFile(descriptor, name)
        if flock(descriptor, mode) == 0 { return file }
        guard errno == EWOULDBLOCK else { throw FileError("lock", name) }
        return nil
    }
}
