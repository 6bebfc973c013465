// Determines the cgroup driver (cgroupfs or systemd) from the runtime's answer, the operator's flag, and errors of pod
// starts. The result is the driver, or the reason why no pod can start. Without evidence it assumes cgroupfs; if that
// is wrong, the first pod's error reveals it. No I/O.
import CRI
import Pods

package struct CgroupDriverDetection: Sendable {
    /// How often the runtime is asked again, because its configuration may change while the worker runs.
    package static let queryInterval: Nanoseconds = .seconds(30)
    /// How long an error that shows a wrong driver keeps the node NotReady. After that, new pods may try again.
    package static let sandboxErrorLifetime: Nanoseconds = .seconds(600)

    /// The driver from `--cgroup-driver`, for runtimes that do not report one.
    private let configured: CgroupDriver?
    private let hasSystemd: Bool
    package private(set) var driver: CgroupDriver?
    private var askedAt: Nanoseconds?
    /// Whether the driver is a guess, because neither the runtime nor the operator has named it.
    private var isGuess = false
    /// The last sandbox error that showed a wrong driver.
    private var sandboxError: (text: String, at: Nanoseconds)?

    package init(configured: CgroupDriver?, hasSystemd: Bool) {
        (self.configured, self.hasSystemd) = (configured, hasSystemd)
    }

    package func isDue(now: Nanoseconds) -> Bool { askedAt.map { now &- $0 >= Self.queryInterval } ?? true }

    /// Records the driver that the runtime reported. If it reported none, a known driver is kept, because a change
    /// would restart all pods.
    package mutating func recordAnswer(_ answer: CgroupDriver?, now: Nanoseconds) {
        askedAt = now
        isGuess = answer == nil && configured == nil && (driver == nil || isGuess)
        let newDriver = answer ?? driver ?? configured ?? .cgroupfs
        if newDriver != driver { sandboxError = nil }
        driver = newDriver
    }

    /// Records that the runtime was unreachable. It is asked again next time, because its configuration may have
    /// changed.
    package mutating func recordUnreachable() { askedAt = nil }

    /// Records that the default handler has started a sandbox, which confirms the driver.
    package mutating func recordSandboxSuccess() { sandboxError = nil }

    /// Records a sandbox error from the default handler if it shows that the runtime expects systemd cgroups. The
    /// message must name the pod's cgroup, `group`, so that other errors are not mistaken for it.
    package mutating func recordSandboxError(_ message: String, group: String, now: Nanoseconds) {
        // runc's error says that it expected a cgroup path of the form "slice:prefix:name".
        guard message.contains("slice:prefix:name"), message.contains(group) else { return }
        sandboxError = (message, now)
        askedAt = nil
    }

    /// The reason why no pod can start; nil if pods can start.
    package func problem(now: Nanoseconds) -> String? {
        if let sandboxError, now &- sandboxError.at < Self.sandboxErrorLifetime {
            return isGuess
                ? "its cgroup driver is systemd: start the worker with --cgroup-driver systemd: \(sandboxError.text)"
                : "its cgroup driver is systemd, though \(source) says cgroupfs: \(sandboxError.text)"
        }
        guard driver == .systemd, !hasSystemd else { return nil }
        return "its cgroup driver is systemd, which does not run on this machine; set it to cgroupfs"
    }

    /// The origin of the assumed driver in messages: the flag, or the runtime ("it").
    private var source: String { configured == .cgroupfs ? "--cgroup-driver" : "it" }
}
