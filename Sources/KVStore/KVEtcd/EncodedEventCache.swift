// Caches the encoded form of watch events, so that watchers with the same events share one encoding. `WatchHub` gives
// such watchers the same array, so the array's address is the cache key. Only the watch ID differs, and it is appended
// separately.
import KVCore
import Protobuf
import Synchronization

final class EncodedEventCache: Sendable {
    /// The last encoded events and their bytes. Retaining the array keeps its address from being reused.
    private struct CacheEntry {
        var events: [KVEvent] = []
        var bytes: [UInt8] = []
    }
    private struct State {
        var withoutPrevious = CacheEntry()
        var withPrevious = CacheEntry()
        /// The fragments of the last large response, by whether they have the previous values.
        var fragments: [Bool: (events: [KVEvent], parts: [[UInt8]])] = [:]
    }
    private let state = Mutex(State())

    /// Returns a `WatchResponse` without the watch's ID. `header` is called only if the events are not cached.
    func response(_ events: [KVEvent], withPrevious: Bool, _ header: () -> EtcdHeader) -> [UInt8] {
        state.withLock { state in
            if !state.fragments.isEmpty {
                state.fragments = state.fragments.filter { $0.value.events.isSame(as: events) }
            }
            if withPrevious { return Self.encode(&state.withPrevious, events, withPrevious: true, header) }
            return Self.encode(&state.withoutPrevious, events, withPrevious: false, header)
        }
    }

    /// Returns the fragments of a response without the watch's ID. `make` is called only if they are not cached.
    func fragments(_ events: [KVEvent], withPrevious: Bool, _ make: () -> [[UInt8]]) -> [[UInt8]] {
        if let cached = state.withLock({ $0.fragments[withPrevious] }), cached.events.isSame(as: events) {
            return cached.parts
        }
        let parts: [[UInt8]] = make()
        state.withLock { $0.fragments[withPrevious] = (events, parts) }
        return parts
    }

    private static func encode(
        _ entry: inout CacheEntry, _ events: [KVEvent], withPrevious: Bool, _ header: () -> EtcdHeader
    ) -> [UInt8] {
        if entry.events.isSame(as: events) { return entry.bytes }
        let bytes = ProtobufWriter.response(header()) { writer in
            // Field 11 is `events`.
            for event in events { writer.event(11, event, withPrevious: withPrevious) }
        }
        entry = CacheEntry(events: events, bytes: bytes)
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
