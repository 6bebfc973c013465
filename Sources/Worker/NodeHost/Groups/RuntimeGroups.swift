// Tracks the container runtime's cgroup driver, which determines the paths of pods' cgroups. The runtime is asked at
// startup and then periodically, because its configuration may change.
import CRI
import Pods
import Synchronization
import System

package final class RuntimeGroups: Sendable {
    private let runtime: any ContainerRuntime
    private let root: String
    /// The state of detecting the cgroup driver; nil if the kubelet creates no cgroups and so does not ask the runtime.
    private let finding: Mutex<DriverFinding?>

    package init(root: String = "/", _ finding: DriverFinding?, runtime: any ContainerRuntime) {
        (self.root, self.runtime) = (root, runtime)
        self.finding = Mutex(finding)
    }

    /// The paths of the pods' cgroups; nil while the cgroup driver is unknown.
    package var known: PodGroups? {
        finding.withLock { finding in
            guard let finding else { return PodGroups(root: root, driver: .cgroupfs) }
            return finding.driver.map { PodGroups(root: root, driver: $0) }
        }
    }

    /// The reason why the cgroup driver prevents pods from starting, if any.
    package var problem: String? { finding.withLock { $0?.problem(now: Clock.steady()) } }

    /// Returns the cgroup layout for a new pod. Throws if the driver cannot be determined.
    package func current() async throws -> PodGroups {
        if let known { return known }
        try await look()
        guard let known else { throw ConfigurationError("the container runtime: \(problem ?? "no cgroup driver")") }
        return known
    }

    /// Returns the cgroup layout with which an existing sandbox was created.
    package func places(of sandbox: Sandbox) -> PodGroups {
        PodGroups(root: root, driver: GroupDriver(ofSandbox: sandbox))
    }

    /// Asks the runtime for its cgroup driver, unless it has answered recently.
    package func look() async throws(RuntimeError) {
        guard finding.withLock({ $0?.isDue(now: Clock.steady()) }) == true else { return }
        let answer = try await runtime.groupDriver()
        change { $0.answered(answer, now: Clock.steady()) }
    }

    package func wasAway() { change { $0.wasAway() } }
    package func accepted() { change { $0.accepted() } }
    package func refused(_ message: String, group: String) {
        change { $0.refused(message, group: group, now: Clock.steady()) }
    }

    private func change(_ body: (inout DriverFinding) -> Void) {
        finding.withLock { finding in
            guard var changed = finding else { return }
            body(&changed)
            finding = changed
        }
    }
}
