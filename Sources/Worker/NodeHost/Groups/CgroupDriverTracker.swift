// Tracks the container runtime's cgroup driver, which determines the paths of pods' cgroups. The runtime is asked at
// startup and then periodically, because its configuration may change.
import CRI
import Pods
import Synchronization
import System

package final class CgroupDriverTracker: Sendable {
    private let runtime: any ContainerRuntime
    private let root: String
    /// The state of detecting the cgroup driver; nil if the kubelet creates no cgroups and so does not ask the runtime.
    private let detection: Mutex<CgroupDriverDetection?>

    package init(root: String = "/", _ detection: CgroupDriverDetection?, runtime: any ContainerRuntime) {
        (self.root, self.runtime) = (root, runtime)
        self.detection = Mutex(detection)
    }

    /// The paths of the pods' cgroups; nil while the cgroup driver is unknown.
    package var known: PodCgroupPaths? {
        detection.withLock { detection in
            guard let detection else { return PodCgroupPaths(root: root, driver: .cgroupfs) }
            return detection.driver.map { PodCgroupPaths(root: root, driver: $0) }
        }
    }

    /// The reason why the cgroup driver prevents pods from starting, if any.
    package var problem: String? { detection.withLock { $0?.problem(now: Clock.steady()) } }

    /// Returns the cgroup layout for a new pod. Throws if the driver cannot be determined.
    package func current() async throws -> PodCgroupPaths {
        if let known { return known }
        try await refresh()
        guard let known else { throw ConfigurationError("the container runtime: \(problem ?? "no cgroup driver")") }
        return known
    }

    /// Returns the cgroup layout with which an existing sandbox was created.
    package func paths(of sandbox: Sandbox) -> PodCgroupPaths {
        PodCgroupPaths(root: root, driver: CgroupDriver(ofSandbox: sandbox))
    }

    /// Asks the runtime for its cgroup driver, unless it has answered recently.
    package func refresh() async throws(RuntimeError) {
        guard detection.withLock({ $0?.isDue(now: Clock.steady()) }) == true else { return }
        let answer = try await runtime.groupDriver()
        update { $0.recordAnswer(answer, now: Clock.steady()) }
    }

    /// Records that the runtime did not answer, so that the next `refresh` asks it again.
    package func recordUnreachable() { update { $0.recordUnreachable() } }
    package func recordSandboxSuccess() { update { $0.recordSandboxSuccess() } }
    /// Records a sandbox's start error, which may show that the driver is wrong. `group` is the pod's cgroup.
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
