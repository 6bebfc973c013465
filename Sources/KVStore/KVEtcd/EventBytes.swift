// Caches the encoded form of watch events, so that watchers with the same events share one encoding. `WatchHub` gives
// such watchers the same array, so the array's address is the cache key. Only the watch ID differs, and it is appended
// separately.
import KVCore
import Protobuf
import Synchronization

final class EventBytes: Sendable {
    /// The last encoded events and their bytes. Retaining the array keeps its address from being reused.
    private struct Made {
        var events: [KVEvent] = []
        var bytes: [UInt8] = []
    }
    private struct State {
        var plain = Made()
        var withPrevious = Made()
    }
    private let state = Mutex(State())

    /// A whole response except the watch's ID.
    func response(_ events: [KVEvent], withPrevious: Bool, _ header: () -> EtcdHeader) -> [UInt8] {
        state.withLock { state in
            if withPrevious { return Self.bytes(&state.withPrevious, events, true, header) }
            return Self.bytes(&state.plain, events, false, header)
        }
    }

    private static func bytes(
        _ made: inout Made, _ events: [KVEvent], _ withPrevious: Bool, _ header: () -> EtcdHeader
    ) -> [UInt8] {
        if made.events.isSame(as: events) { return made.bytes }
        let bytes = ProtobufWriter.response(header()) { writer in
            for event in events { writer.event(11, event, withPrevious: withPrevious) }
        }
        made = Made(events: events, bytes: bytes)
        return bytes
    }
}

extension [KVEvent] {
    /// True for the same array in memory, not for an equal one.
    fileprivate func isSame(as other: [KVEvent]) -> Bool {
        guard count == other.count, !isEmpty else { return false }
        return withUnsafeBufferPointer { mine in
            other.withUnsafeBufferPointer { $0.baseAddress == mine.baseAddress }
        }
    }
}
