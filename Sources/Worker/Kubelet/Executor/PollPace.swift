// Decides about which pods a poll must ask the container runtime; for the others it repeats the last answer. Nearly every
// change is an action of the kubelet or an exit, which containerd reports. So a poll asks about the pods of those, and
// sees any other change up to `quietTime` late. No I/O: the time is an argument.
import CRI
import Pods

package struct PollPace: Sendable {
    package enum Scope: Sendable, Equatable {
        case all
        /// By UID.
        case pods(Set<String>)
    }

    /// A pod that has changed at `time`. Each poll asks about it, up to the first one that begins after `until`.
    private struct Change: Sendable {
        var time: Nanoseconds
        var until: Nanoseconds
    }

    /// All pods are listed this often. After an exit, its pod is asked about for as long, because the lists may show
    /// an exit later than its event does.
    package static let quietTime: Nanoseconds = .seconds(10)
    /// Each pod takes two requests, so one list of all is cheaper for more.
    private static let podsMax: Int = 4

    private var isSubscribed: Bool = false
    private var runningActions: [String: Int] = [:]
    private var changes: [String: Change] = [:]
    /// The last change that may concern any pod.
    private var changedAt: Nanoseconds = 0
    /// When the last answered list of all pods began.
    private var listedAt: Nanoseconds?
    private var isUnanswered: Bool = false

    package init() {}

    /// Returns nil if the runtime need not be asked. Otherwise the poll counts as failed until `recordAnswer`. A poll
    /// beside a running action also tells a probe whether the runtime has stood still (`RuntimeStalls`).
    package mutating func beginPoll(now: Nanoseconds) -> Scope? {
        let pods: Set<String> = Set(changes.keys).union(runningActions.keys)
        let isListCurrent: Bool =
            listedAt.map { $0 &- changedAt >= Self.quietTime && now &- $0 < Self.quietTime } ?? false
        let needsAll: Bool = !isSubscribed || isUnanswered || !isListCurrent || pods.count > Self.podsMax
        isUnanswered = needsAll || !pods.isEmpty
        return needsAll ? .all : pods.isEmpty ? nil : .pods(pods)
    }

    /// `exists` says whether the runtime has anything of a pod. One that is gone changes no more.
    package mutating func recordAnswer(to scope: Scope, began: Nanoseconds, exists: (String) -> Bool) {
        isUnanswered = false
        if scope == .all { listedAt = began }
        changes = changes.filter { uid, change in change.time >= began || (change.until > began && exists(uid)) }
    }

    /// `pod` finds the pod of a container or sandbox in the last answer. One that it lacks is another program's, or
    /// comes from an action that no poll has followed yet.
    package mutating func note(_ notice: RuntimeEvents.Notice, now: Nanoseconds, pod: (_ id: String) -> String?) {
        isSubscribed = notice != .ended
        guard case .exit(let id) = notice else { return noteChange(now: now) }
        for uid in pod(id).map({ [$0] }) ?? Array(changes.keys) + runningActions.keys {
            changes[uid] = Change(time: now, until: now &+ Self.quietTime)
        }
    }

    /// For a change that the kubelet makes outside a pod's actions.
    package mutating func noteChange(now: Nanoseconds) { changedAt = now }

    package mutating func beginAction(of uid: String) { runningActions[uid, default: 0] += 1 }

    package mutating func end(_ action: PodAction, of uid: String, now: Nanoseconds) {
        runningActions[uid] = runningActions[uid].flatMap { $0 > 1 ? $0 - 1 : nil }
        if action.isLifecycle { changes[uid] = Change(time: now, until: max(now, changes[uid]?.until ?? now)) }
    }
}
