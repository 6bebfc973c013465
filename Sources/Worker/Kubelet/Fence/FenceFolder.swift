// The files in memory through which a kubelet and the guard process work together. A reboot empties them.
import Glibc
import System

package struct FenceFolder: Sendable {
    package enum Lock: String {
        /// The guard holds it while the watchdog is armed.
        case guarding
        /// The kubelet shares it while it mounts volumes or starts containers.
        case starting
    }

    package let path: String

    package init(_ path: String = "/run/tern-fence") { self.path = path }

    /// The text of a `FencePermit`.
    package var permit: String { "\(path)/permit" }
    /// An empty file for each fenced pod that may have processes or mounts, named by its UID.
    package var pods: String { "\(path)/pods" }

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
