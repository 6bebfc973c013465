// Tells a write that is *held* from one that only waits for its turn. A write is held if one of its steps takes
// long, as in an election, a partition or a frozen process. Its client may then have written again through another
// master, and the held write must not overwrite that. No I/O.
import KVCore
import Objects

struct WriteHold: Sendable {
    private let window: Duration
    /// This master's revision before the write was first held; nil if it never was.
    private(set) var since: Revision?
    private var lastStep: (time: ContinuousClock.Instant, revision: Revision)

    /// The first step is the wait for the confirmation.
    init(_ state: ConfirmedState, window: Duration, now: ContinuousClock.Instant) {
        self.window = window
        lastStep = (now - state.wait, state.revisionBefore)
    }

    /// Ends a step, with a new look at the state.
    mutating func step(to revision: Revision, now: ContinuousClock.Instant) {
        if since == nil, now - lastStep.time >= window { since = lastStep.revision }
        lastStep = (now, revision)
    }

    /// Leaves an intended wait, for a webhook or a ticket, out of the present step.
    mutating func excuse(_ wait: Duration) { lastStep.time += wait }
}
