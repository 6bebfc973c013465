// Records Events for control loops and the kubelet. A repeated event increments the count of the existing object. A
// failure never reaches the caller: an event that cannot be written is dropped, and the queue is bounded.

import System
import Synchronization

/// Names an object in an Event or elsewhere.
package struct ObjectReference: Sendable, Hashable {
    package var apiVersion: String
    package var kind: String
    package var namespace: String
    package var name: String
    package var uid: String
    package var resourceVersion: String
    /// A part of the object, such as `spec.containers{web}`.
    package var fieldPath: String

    package init(
        apiVersion: String, kind: String, namespace: String, name: String, uid: String, resourceVersion: String,
        fieldPath: String = ""
    ) {
        self.apiVersion = apiVersion
        self.kind = kind
        self.namespace = namespace
        self.name = name
        self.uid = uid
        self.resourceVersion = resourceVersion
        self.fieldPath = fieldPath
    }

    package init(_ object: JSON, fieldPath: String = "") {
        self.init(
            apiVersion: object.apiVersion, kind: object.kind, namespace: object.namespace, name: object.name,
            uid: object.uid,
            resourceVersion: object.resourceVersion, fieldPath: fieldPath)
    }

    /// The reference as JSON, without its empty fields.
    package var tree: JSON {
        let pairs = [
            ("kind", kind), ("namespace", namespace), ("name", name), ("uid", uid), ("apiVersion", apiVersion),
            ("resourceVersion", resourceVersion), ("fieldPath", fieldPath)
        ]
        return .object(
            JSONObject(uniqueMembers: pairs.filter { !$0.1.isEmpty }.map { .init(key: $0.0, value: .string($0.1)) }))
    }
}

/// Counts recent events and decides whether to create an Event or update one. The time is an argument.
package struct EventCounter: Sendable {
    /// The maximum number of distinct events that are remembered.
    package static let trackedEventsMax = 4096
    private static let messageLengthMax = 1024
    /// The properties by which a repeated event is recognized.
    private struct EventKey: Hashable {
        var involvedObject: ObjectReference
        var reason: String
        var message: String?
        var component: String
    }
    /// The Event object of a repeated event: its name, its count, and its first and last time in milliseconds.
    private struct EventSeries {
        var name: String
        var count: Int64
        var firstTime: Int64
        var lastTime: Int64
    }
    /// The API write that records one event.
    package enum Write: Sendable, Hashable {
        case create(JSON)
        /// A patch that updates the count of an existing Event. `otherwise` is created if that Event is gone.
        case incrementCount(namespace: String, name: String, JSON, otherwise: JSON)
    }
    private var seriesByKey: [EventKey: EventSeries] = [:]

    package init() {}

    /// Counts one occurrence and returns the write that records it. `now` is in milliseconds since 1970. Folded
    /// events of one reason share an Event, which has the latest message.
    package mutating func record(
        _ involvedObject: ObjectReference, warning: Bool, reason: String, message: String, component: String,
        host: String,
        now: Int64, isFolded: Bool = false
    ) -> Write {
        var unversioned = involvedObject
        unversioned.resourceVersion = ""
        let key = EventKey(
            involvedObject: unversioned, reason: reason, message: isFolded ? nil : message, component: component)
        let message: String = isFolded ? "(combined from similar events): " + message : message
        let namespace = involvedObject.namespace.isEmpty ? "default" : involvedObject.namespace
        var series =
            seriesByKey[key]
            ?? EventSeries(name: newEventName(involvedObject, now: now), count: 0, firstTime: now, lastTime: now)
        series.count += 1
        series.lastTime = now
        if seriesByKey.count >= Self.trackedEventsMax { evictOldest() }
        seriesByKey[key] = series
        // `Timestamp.seconds` formats milliseconds as an RFC 3339 time with whole seconds.
        let event: JSON = [
            "kind": "Event", "apiVersion": "v1",
            "metadata": ["name": .string(series.name), "namespace": .string(namespace)],
            "involvedObject": involvedObject.tree, "reason": .string(reason),
            "message": .string(String(message.prefix(Self.messageLengthMax))),
            "type": warning ? "Warning" : "Normal", "count": .int(series.count),
            "source": host.isEmpty
                ? ["component": .string(component)] : ["component": .string(component), "host": .string(host)],
            "firstTimestamp": .string(Timestamp.seconds(series.firstTime)),
            "lastTimestamp": .string(Timestamp.seconds(series.lastTime)),
            "reportingComponent": .string(component), "reportingInstance": .string(host)
        ]
        guard series.count > 1 else { return .create(event) }
        var patch: JSON = ["count": .int(series.count), "lastTimestamp": .string(Timestamp.seconds(now))]
        if isFolded { patch["message"] = event["message"] }
        return .incrementCount(namespace: namespace, name: series.name, patch, otherwise: event)
    }

    /// The object's name and the time in nanoseconds, in hexadecimal. Adding the number of remembered events tells
    /// apart events of the same millisecond.
    private func newEventName(_ involvedObject: ObjectReference, now: Int64) -> String {
        let suffix = UInt64(bitPattern: now &* 1_000_000 &+ Int64(seriesByKey.count))
        return "\(involvedObject.name).\(String(suffix, radix: 16))"
    }

    /// Forgets the half of the events that occurred least recently.
    private mutating func evictOldest() {
        let times = seriesByKey.values.map(\.lastTime).sorted()
        let median = times[times.count / 2]
        seriesByKey = seriesByKey.filter { $0.value.lastTime > median }
    }
}

/// Writes events in the background, each through the client that was passed with it. Events about one object stay in
/// order.
package final class EventRecorder: Sendable {
    /// A queue of writes with its own task. All events about one object use the same queue.
    private typealias WriteQueue = AsyncStream<(EventCounter.Write, any ObjectClient)>

    /// The number of concurrent writes. A single writer would fall behind the scheduler, whose bindings are committed
    /// in batches.
    private static let queueCount = 8
    /// The maximum number of events that wait in one queue; beyond it the oldest is dropped.
    package static let backlogMax = 1000
    /// The number of attempts of a recorder that repeats writes. With `workerRetryPause` they take two minutes.
    package static let triesMax = 12
    /// A worker's most telling events, such as a failed probe during a partition, arise while no master answers.
    package static let workerRetryPause = Duration.seconds(10)
    private let component: String
    private let host: String
    private let now: @Sendable () -> Int64
    private let counter = Mutex(EventCounter())
    private let limits: Mutex<EventLimits?>
    private let queues: [WriteQueue.Continuation]

    /// `component` is what `kubectl describe` shows under From; `now` gives milliseconds since 1970. With a
    /// `retryPause`, a write that no master could take is repeated after that time.
    package init(
        component: String, host: String = "", limits: EventLimits? = EventLimits(), retryPause: Duration? = nil,
        now: @escaping @Sendable () -> Int64
    ) {
        self.limits = Mutex(limits)
        self.component = component
        self.host = host
        self.now = now
        queues = (0..<Self.queueCount).map { _ in
            let (stream, continuation) = WriteQueue.makeStream(bufferingPolicy: .bufferingNewest(Self.backlogMax))
            Task { for await (write, client) in stream { await Self.deliver(write, client, retryPause) } }
            return continuation
        }
    }

    deinit { for queue in queues { queue.finish() } }

    /// Queues an event and returns at once. `component` replaces the recorder's own for this event.
    package func record(
        _ involvedObject: ObjectReference, warning: Bool = false, reason: String, message: String,
        component: String? = nil,
        through client: any ObjectClient
    ) {
        let source = EventLimits.Source(involvedObject, component: component ?? self.component, isWarning: warning)
        let verdict = limits.withLock { $0?.note(source, reason: reason, message: message, now: now()) }
        let write = counter.withLock {
            $0.record(
                involvedObject, warning: warning, reason: reason, message: message,
                component: component ?? self.component,
                host: host, now: now(), isFolded: verdict?.isFolded ?? false)
        }
        if verdict?.isWritten == false { return }
        let queueIndex = Int(FNV.hash(involvedObject.name.utf8) % UInt64(Self.queueCount))
        queues[queueIndex].yield((write, client))
    }

    /// An Event has a fixed name and an absolute count, so a write with an unknown outcome can be repeated.
    private static func deliver(_ write: EventCounter.Write, _ client: any ObjectClient, _ pause: Duration?) async {
        for tries in 1...triesMax {
            do throws(StatusError) { return try await perform(write, client) } catch {
                // An event that cannot be written is lost on purpose.
                guard let pause, [503, 504].contains(error.code), tries < triesMax else { return }
                do { try await Task.sleep(for: pause) } catch { return }
            }
        }
    }

    private static func perform(_ write: EventCounter.Write, _ client: any ObjectClient) async throws(StatusError) {
        switch write {
        case .create(let event): _ = try await client.create(.events, namespace: event.namespace, event)
        case .incrementCount(let namespace, let name, let patch, let event):
            do throws(StatusError) {
                _ = try await client.patch(
                    .events, namespace: namespace, name: name, subresource: nil, type: .merge, patch)
            } catch  where error.isNotFound {
                _ = try await client.create(.events, namespace: namespace, event)
            }
        }
    }
}
