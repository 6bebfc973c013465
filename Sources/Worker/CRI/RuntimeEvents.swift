// Subscribes to containerd's event stream, so that the kubelet notices a container's exit at once. An event only
// triggers a poll of the runtime, which decides. Without this service, the kubelet notices an exit up to a second
// later.
import Logging
import NetGRPC
import Protobuf

package struct RuntimeEvents: Sendable {
    package enum Notice: Sendable { case subscribed, event, ended }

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
                while try await call.next() != nil {
                    if Task.isCancelled { return call.cancel() }
                    tell(.event)
                }
            } catch {
                if error.code == .unimplemented { return }
                logger.debug("cannot subscribe to the runtime's events", metadata: ["error": "\(error)"])
            }
            do { try await Task.sleep(for: Self.retryInterval) } catch { return }
        }
    }
}
