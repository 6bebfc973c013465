// Gathers the events for the control loops of a master that does not lead. These only fill their caches, and waking
// them for each write costs more than that work. A master that begins to lead gets the gathered events at once.
import API
import NIOCore

/// Unchecked: only the feed's event loop touches it.
final class StandbyBatch: @unchecked Sendable {
    private static let holdTime: TimeAmount = .milliseconds(200)
    /// Keeps a batch well below the backlog at which a watch ends.
    private static let eventsMax: Int = 1024

    private let eventLoop: any EventLoop
    private var held: [(event: WatchEvent, sink: StreamWatchSink)] = []
    private var timer: Scheduled<Void>?
    var isStandby: Bool = false {
        didSet { release() }
    }

    init(on eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    /// Returns false if the sink accepts no more.
    func send(_ event: WatchEvent, to sink: StreamWatchSink) -> Bool {
        guard isStandby else { return sink.yield(event) }
        held.append((event, sink))
        if held.count >= Self.eventsMax {
            release()
        } else if timer == nil {
            timer = eventLoop.scheduleTask(in: Self.holdTime) { [self] in release() }
        }
        return true
    }

    /// A sink that accepts no more has ended its stream, which removes its watcher.
    func release() {
        timer.take()?.cancel()
        for (event, sink) in exchange(&held, with: []) { _ = sink.yield(event) }
    }
}
