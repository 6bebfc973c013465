// Determines the cgroup driver (cgroupfs or systemd) from the runtime's answer, the operator's flag, and errors of pod
// starts. The result is the driver, or the reason why no pod can start. Without evidence it assumes cgroupfs; if that
// is wrong, the first pod's error reveals it. No I/O.
import CRI
import Pods

package struct DriverFinding: Sendable {
    /// The runtime's configuration may change while the worker runs.
    package static let askEvery: Nanoseconds = .seconds(30)
    /// An error from runc counts for this long; after that, new pods may try again.
    package static let refusalCounts: Nanoseconds = .seconds(600)

    /// The operator's choice, for runtimes that do not say.
    private let configured: GroupDriver?
    private let hasSystemd: Bool
    package private(set) var driver: GroupDriver?
    private var askedAt: Nanoseconds?
    /// Whether the driver is a guess, because neither the runtime nor the operator has named it.
    private var isGuess = false
    private var refusal: (text: String, at: Nanoseconds)?

    package init(configured: GroupDriver?, hasSystemd: Bool) {
        (self.configured, self.hasSystemd) = (configured, hasSystemd)
    }

    package func isDue(now: Nanoseconds) -> Bool { askedAt.map { now &- $0 >= Self.askEvery } ?? true }

    /// Records the runtime's answer. If it is nil, the driver stays unchanged, because a change restarts all pods.
    package mutating func answered(_ answer: GroupDriver?, now: Nanoseconds) {
        askedAt = now
        isGuess = answer == nil && configured == nil && (driver == nil || isGuess)
        let found = answer ?? driver ?? configured ?? .cgroupfs
        if found != driver { refusal = nil }
        driver = found
    }

    /// The runtime was away and may have another configuration now.
    package mutating func wasAway() { askedAt = nil }

    /// The default handler started a pod.
    package mutating func accepted() { refusal = nil }

    /// Takes the error of a pod's start by the default handler. `group`: the pod's, which no other pod's error names.
    package mutating func refused(_ message: String, group: String, now: Nanoseconds) {
        guard message.contains("slice:prefix:name"), message.contains(group) else { return }
        refusal = (message, now)
        askedAt = nil
    }

    /// The reason why no pod can start; nil if pods can start.
    package func problem(now: Nanoseconds) -> String? {
        if let refusal, now &- refusal.at < Self.refusalCounts {
            return isGuess
                ? "its cgroup driver is systemd: start the worker with --cgroup-driver systemd: \(refusal.text)"
                : "its cgroup driver is systemd, though \(source) says cgroupfs: \(refusal.text)"
        }
        guard driver == .systemd, !hasSystemd else { return nil }
        return "its cgroup driver is systemd, which does not run on this machine; set it to cgroupfs"
    }

    private var source: String { configured == .cgroupfs ? "--cgroup-driver" : "it" }
}
