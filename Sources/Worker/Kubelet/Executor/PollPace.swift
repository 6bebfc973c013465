// Decides whether a poll must ask the container runtime, or may repeat the last answer. Nearly every change is an action
// of the kubelet or an exit, which containerd reports. So a node on which neither happens asks rarely, and sees any
// other change up to `quietTime` late. No I/O: the time is an argument.
import CRI
import Pods

package struct PollPace: Sendable {
    /// A quiet runtime is asked this often. After a change it is asked at every poll for as long, because its lists
    /// may show an exit later than its event does.
    package static let quietTime: Nanoseconds = .seconds(10)

    private var isSubscribed: Bool = false
    private var runningActions: Int = 0
    private var changedAt: Nanoseconds = 0
    /// When the last poll began that the runtime has answered; nil if a later one has failed.
    private var answeredAt: Nanoseconds?

    package init() {}

    /// A poll beside a running action also tells a probe whether the runtime has stood still (`RuntimeStalls`).
    package func mustAsk(now: Nanoseconds) -> Bool {
        guard isSubscribed, runningActions == 0, let answeredAt else { return true }
        return answeredAt &- changedAt < Self.quietTime || now &- answeredAt >= Self.quietTime
    }

    package mutating func note(_ notice: RuntimeEvents.Notice, now: Nanoseconds) {
        (isSubscribed, changedAt) = (notice != .ended, now)
    }

    /// For a change that the kubelet makes outside a pod's actions.
    package mutating func noteChange(now: Nanoseconds) { changedAt = now }

    package mutating func beginAction() { runningActions += 1 }

    package mutating func end(_ action: PodAction, now: Nanoseconds) {
        runningActions -= 1
        if action.isLifecycle { changedAt = now }
    }

    /// `began` is nil if the runtime has not answered.
    package mutating func recordAnswer(toPollOf began: Nanoseconds?) { answeredAt = began }
}
