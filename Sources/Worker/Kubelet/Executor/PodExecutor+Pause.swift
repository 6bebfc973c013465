// The effects of a pod that stays on its node through a shutdown: the note that makes its containers run again, and the
// release of the volumes that others serve. Its files stay.
import CRI
import Logging
import NodeHost
import PodStorage
import Pods
import System

extension PodExecutor {
    func servedVolumes(of uid: String) -> ServedVolumes { ServedVolumes(podDirectory: volumes.podDirectory(uid)) }

    /// Notes on the disk, before the signal, that the container's exit will not be its own. Without the note the pod's
    /// restart policy decides, so a failure does not keep the container from stopping.
    func noteInterruption(of id: String, _ pod: PodSpec) async {
        do {
            let status = try await runtime.containerStatus(id)
            guard status.state != .exited else { return }
            let path = messages.interruptionPath(podUID: pod.uid, container: status.name, attempt: status.attempt)
            try await TimedFileOperation.run("note", path) {
                try Files.makeDirectory(Files.parent(of: path), mode: 0o750, isDurable: true)
                try Files.write(Array(id.utf8), to: path, mode: 0o600, isDurable: true)
            }
        } catch { logger.warning("a container of \(pod.fullName) may not run again after the boot: \(error)") }
    }

    /// Releases the volumes and devices of a paused pod, whose containers have stopped.
    func releaseForPause(_ uid: String) async throws {
        let served = servedVolumes(of: uid)
        try await TimedFileOperation.run("umount", "the shares of pod \(uid)") { try served.unmountShares() }
        do { try await driverVolumes.release(uid: uid, keepsInline: true) } catch {
            await sync(served, of: uid)
            throw error
        }
        await sync(served, of: uid)
        try await claims.release(pod: uid)
        try fence.leave(uid)
    }

    private func sync(_ served: ServedVolumes, of uid: String) async {
        do { try await TimedFileOperation.run("sync", "the volumes of pod \(uid)") { try served.sync() } } catch {
            logger.warning("a volume may lack its last writes: \(error)")
        }
    }
}
