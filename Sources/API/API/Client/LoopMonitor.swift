// Knows what the control loops of a process work on, which of them make no progress, and which objects they must
// leave alone (decision 0040). It has no clock: time passes with `tick`, so a paused machine blames nobody.
import Synchronization

package final class LoopMonitor: Sendable {
    /// One loop's work on one object.
    package struct Item: Hashable, Sendable {
        package let loop: String
        package let key: String

        package init(loop: String, key: String) { (self.loop, self.key) = (loop, key) }
    }

    package struct Trouble: Hashable, Sendable {
        package enum Kind: String, CaseIterable, Sendable {
            /// Attempt after attempt ends with an error.
            case failing
            /// One attempt computes, or waits for a lock, without an end.
            case stalled
            case setAside = "set-aside"
        }

        package let item: Item
        package let kind: Kind
        package let reason: String
    }

    /// One running attempt.
    package final class Activity: Sendable {
        package let item: Item
        package let hasCrashed: Atomic<Bool> = Atomic(false)
        package let hasEnded: Atomic<Bool> = Atomic(false)
        fileprivate let requests: Atomic<Int> = Atomic(0)
        /// The ticks since it began or last had a request under way.
        fileprivate let quietTicks: Atomic<Int> = Atomic(0)
        fileprivate let began: ContinuousClock.Instant = .now

        fileprivate init(_ item: Item) { self.item = item }
    }

    private struct State {
        var running: [ObjectIdentifier: Activity] = [:]
        var failing: [Item: (reason: String, ticks: Int)] = [:]
        var setAside: [Item: String] = [:]
    }

    /// After so many ticks a stall is reported.
    package static let stallTicks: Int = 10
    @TaskLocal package static var current: Activity?
    private static let failingMax: Int = 100
    /// A failure that is not reported again for so long is over.
    private static let failureTicks: Int = 60
    private let state: Mutex<State> = Mutex(State())
    private let onBegin: @Sendable (Item) -> Void

    /// `onBegin` runs first in each attempt.
    package init(onBegin: @escaping @Sendable (Item) -> Void = { _ in }) { self.onBegin = onBegin }

    // MARK: for loops

    /// Runs one attempt; nil if the item is set aside.
    package func run<Value>(_ item: Item, _ work: () -> Value) -> Value? {
        guard let activity = begin(item) else { return nil }
        defer { end(activity) }
        return Self.$current.withValue(activity) {
            onBegin(item)
            return work()
        }
    }

    package func runAsync<Value>(_ item: Item, _ work: () async -> Value) async -> Value? {
        guard let activity = begin(item) else { return nil }
        defer { end(activity) }
        return await Self.$current.withValue(activity) {
            onBegin(item)
            return await work()
        }
    }

    /// Between this and `endRequest`, the task's attempt waits for others, which is no stall.
    package static func beginRequest() { current?.requests.add(1, ordering: .relaxed) }

    package static func endRequest() {
        current?.quietTicks.store(0, ordering: .relaxed)
        current?.requests.subtract(1, ordering: .relaxed)
    }

    /// Reports that an item keeps failing, or with nil that it has stopped to.
    package func report(_ item: Item, failure reason: String?) {
        state.withLock { state in
            guard state.failing.count < Self.failingMax || state.failing[item] != nil else { return }
            state.failing[item] = reason.map { (String(decoding: $0.utf8.prefix(1024), as: UTF8.self), 0) }
        }
    }

    private func begin(_ item: Item) -> Activity? {
        let activity: Activity = Activity(item)
        return state.withLock { state in
            guard state.setAside[item] == nil else { return nil }
            state.running[ObjectIdentifier(activity)] = activity
            return activity
        }
    }

    private func end(_ activity: Activity) {
        activity.hasEnded.store(true, ordering: .relaxed)
        state.withLock { $0.running[ObjectIdentifier(activity)] = nil }
    }

    // MARK: for the watchdog

    /// Replaces the items that are set aside, each with its reason.
    package func setAside(_ items: [Item: String]) { state.withLock { $0.setAside = items } }

    /// Call this once a second.
    package func tick() {
        state.withLock { state in
            for activity in state.running.values {
                let isWaiting: Bool = activity.requests.load(ordering: .relaxed) > 0
                if isWaiting {
                    activity.quietTicks.store(0, ordering: .relaxed)
                } else {
                    activity.quietTicks.add(1, ordering: .relaxed)
                }
            }
            state.failing = state.failing.compactMapValues {
                $0.ticks < Self.failureTicks ? ($0.reason, $0.ticks + 1) : nil
            }
        }
    }

    package var crashed: Item? {
        state.withLock { $0.running.values.first { $0.hasCrashed.load(ordering: .relaxed) }?.item }
    }

    /// The attempt that has stood still longest, if for more than `ticks`. Others may only wait for its lock.
    package func stalled(forMoreThan ticks: Int) -> Item? {
        let all: [(ticks: Int, activity: Activity)] = state.withLock {
            $0.running.values.map { ($0.quietTicks.load(ordering: .relaxed), $0) }
        }
        let longest: (ticks: Int, activity: Activity)? = all.max {
            ($0.ticks, $1.activity.began) < ($1.ticks, $0.activity.began)
        }
        return longest.flatMap { $0.ticks > ticks ? $0.activity.item : nil }
    }

    /// The worst come first.
    package var troubles: [Trouble] {
        let stall: Trouble? = stalled(forMoreThan: Self.stallTicks).map {
            Trouble(item: $0, kind: .stalled, reason: "no progress for more than \(Self.stallTicks) s")
        }
        let others: [Trouble] = state.withLock { state in
            state.setAside.map { Trouble(item: $0, kind: .setAside, reason: $1) }
                + state.failing.map { Trouble(item: $0, kind: .failing, reason: $1.reason) }
        }
        return (stall.map { [$0] } ?? []) + others
    }
}
