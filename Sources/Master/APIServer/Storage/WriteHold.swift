// Tells a write that is *held* from one that only waits for its turn. A write is held if its client may have been sent
// elsewhere: one of its steps took long, or a balancer may have given this master up meanwhile. The client may then
// have written again through another master, and the held write must not overwrite that. No I/O.
import KVCore
import Objects

struct WriteHold: Sendable {
    private let window: Duration
    /// A client in this process has no balancer.
    private let isInProcess: Bool
    /// This master's revision before the write was first held; nil if it never was.
    private(set) var since: Revision?
    private var lastStep: (time: ContinuousClock.Instant, revision: Revision, lapses: UInt64)

    /// The first step is the wait for the confirmation. A write that is read right after a stall is held already,
    /// because it may have waited in its socket.
    init(_ state: ConfirmedState, window: Duration, isInProcess: Bool, now: ContinuousClock.Instant) {
        (self.window, self.isInProcess) = (window, isInProcess)
        lastStep = (now - state.wait, state.revisionBefore, state.lapsesBefore)
        since = isInProcess ? nil : state.revisionBeforeStall
    }

    /// Ends a step, with a new look at the state. `lapses` is the store's count, read after that look.
    mutating func step(to revision: Revision, lapses: UInt64, now: ContinuousClock.Instant) {
        let isHeld = now - lastStep.time >= window || (lapses != lastStep.lapses && !isInProcess)
        if since == nil, isHeld { since = lastStep.revision }
        lastStep = (now, revision, lapses)
    }

    /// Leaves an intended wait, for a webhook or a ticket, out of the present step's time.
    mutating func excuse(_ wait: Duration) { lastStep.time += wait }
}
