// Tracks the container runtime's cgroup driver (cgroupfs or systemd), which determines the paths of pods' cgroups. The
// runtime is asked at startup and then periodically, because its configuration may change. `CgroupDriverDetection`
// makes the decisions; this class adds the lock, the clock and the calls to the runtime.
import CRI
import Pods
import Synchronization
import System

package final class CgroupDriverTracker: Sendable {
    private let runtime: any ContainerRuntime
    /// The cgroup under which `kubepods`, the parent of all pods' cgroups, is created.
    private let root: String
    /// The state of detecting the cgroup driver; nil if the kubelet creates no cgroups and so does not ask the runtime.
    private let detection: Mutex<CgroupDriverDetection?>

    package init(root: String = "/", _ detection: CgroupDriverDetection?, runtime: any ContainerRuntime) {
        (self.root, self.runtime) = (root, runtime)
        self.detection = Mutex(detection)
    }

    /// The paths of the pods' cgroups; nil until the runtime has been asked successfully. A kubelet that creates no
    /// cgroups never asks, and always gets the paths for cgroupfs.
    package var known: PodCgroupPaths? {
        detection.withLock { detection in
            guard let detection else { return PodCgroupPaths(root: root, driver: .cgroupfs) }
            return detection.driver.map { PodCgroupPaths(root: root, driver: $0) }
        }
    }

    /// The reason why the cgroup driver prevents pods from starting, if any.
    package var problem: String? { detection.withLock { $0?.problem(now: Clock.steady()) } }

    /// Like `known`, but asks the runtime if the driver is still unknown, and throws if that fails. For new pods.
    package func current() async throws -> PodCgroupPaths {
        if let known { return known }
        try await refresh()
        guard let known else { throw ConfigurationError("the container runtime: \(problem ?? "no cgroup driver")") }
        return known
    }

    /// Returns the paths for the driver with which an existing sandbox was created, which may not be the current one.
    package func paths(of sandbox: Sandbox) -> PodCgroupPaths {
        PodCgroupPaths(root: root, driver: CgroupDriver(ofSandbox: sandbox))
    }

    /// Asks the runtime for its cgroup driver, unless it has answered in the last 30 s or `detection` is nil. `view`
    /// replaces the tracker's own client for this call.
    package func refresh(through view: (any ContainerRuntime)? = nil) async throws(RuntimeError) {
        guard detection.withLock({ $0?.isDue(now: Clock.steady()) }) == true else { return }
        let answer = try await (view ?? runtime).groupDriver()
        update { $0.recordAnswer(answer, now: Clock.steady()) }
    }

    /// Records that the runtime did not answer, so that the next `refresh` asks it again.
    package func recordUnreachable() { update { $0.recordUnreachable() } }
    /// Records that a sandbox has started, which confirms the driver and clears an earlier sandbox error.
    package func recordSandboxSuccess() { update { $0.recordSandboxSuccess() } }
    /// Records a sandbox's start error. If it says that the runtime expected a systemd path instead of `group`, the
    /// pod's cgroup, then `problem` reports a wrong driver. Other errors are ignored.
    package func recordSandboxError(_ message: String, group: String) {
        update { $0.recordSandboxError(message, group: group, now: Clock.steady()) }
    }

    private func update(_ body: (inout CgroupDriverDetection) -> Void) {
        detection.withLock { detection in
            guard var changed = detection else { return }
            body(&changed)
            detection = changed
        }
    }
}
