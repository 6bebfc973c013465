// Subscribes to containerd's event stream, so that the kubelet notices a container's exit at once. An event only
// triggers a poll of the runtime, which decides. Without this service, the kubelet notices an exit up to a second
// later.
import Logging
import NetGRPC
import Protobuf

package struct RuntimeEvents: Sendable {
    package enum Notice: Sendable, Equatable {
        case subscribed, ended
        /// The container or sandbox with this ID has exited, or has run out of memory.
        case exit(id: String)
        /// An event that cannot be read may concern any container.
        case unreadable

        /// Reads containerd's `Envelope`. The result is nil for the end of an `exec`, which changes no container.
        package init?(envelope: [UInt8]) {
            do throws(ProtobufError) {
                let event: TaskEvent = try Envelope(proto: envelope).event
                guard event.process.isEmpty || event.process == event.container else { return nil }
                self = event.container.isEmpty ? .unreadable : .exit(id: event.container)
            } catch { self = .unreadable }
        }
    }

    private struct Envelope: ProtobufMessage {
        var event: TaskEvent = TaskEvent()

        mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
            guard reader.field == 4 else { return }
            // The event is the value of a `google.protobuf.Any`.
            var any: ProtobufReader = try reader.message()
            while try any.next() { if any.field == 2 { event = try TaskEvent(proto: any.slice()) } }
        }
    }

    /// `TaskExit`, or `TaskOOM`, which names no process.
    private struct TaskEvent: ProtobufMessage {
        var container: String = ""
        var process: String = ""

        mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
            if reader.field == 1 { container = try reader.string() }
            if reader.field == 2 { process = try reader.string() }
        }
    }

    private static let path = "/containerd.services.events.v1.Events/Subscribe"
    private static let filters = ["topic==\"/tasks/exit\"", "topic==\"/tasks/oom\""]
    private static let retryInterval: Duration = .seconds(10)

    private let channel: GRPCChannel
    private let logger: Logger

    package init(channel: GRPCChannel, logger: Logger) {
        self.channel = channel
        self.logger = logger
    }

    /// Passes on the events, and the start and the end of each subscription, until the task is cancelled.
    package func run(_ tell: @Sendable (Notice) -> Void) async {
        var request = ProtobufWriter()
        request.strings(1, Self.filters)
        while !Task.isCancelled {
            do throws(GRPCStatus) {
                let call = try await channel.serverStream(Self.path, request.bytes)
                tell(.subscribed)
                defer { tell(.ended) }
                while let envelope = try await call.next() {
                    if Task.isCancelled { return call.cancel() }
                    Notice(envelope: envelope).map(tell)
                }
            } catch {
                if error.code == .unimplemented { return }
                logger.debug("cannot subscribe to the runtime's events", metadata: ["error": "\(error)"])
            }
            do { try await Task.sleep(for: Self.retryInterval) } catch { return }
        }
    }
}
