// Serves the logs of this process's components, such as `etcd` or `kube-proxy`. They run inside the process, but appear
// as pods `<component>-<host>` in kube-system. The URL path is the one that kubelets use for container logs.
import API
import NIOCore
import NetHTTP
import Synchronization

package struct ComponentLogs: Sendable {
    package static let prefix = "/containerLogs/kube-system/"
    private static let pollInterval: Duration = .milliseconds(200)
    private let buffer: LogBuffer
    private let host: String
    private let components: Set<String>

    package init(_ buffer: LogBuffer, host: String, components: Set<String>) {
        self.buffer = buffer
        self.host = host
        self.components = components
    }

    /// The component that a URL path refers to; nil if it is not part of this process.
    package func component(of path: String) -> String? {
        guard path.hasPrefix(Self.prefix) else { return nil }
        // The rest of the path is `<pod>/<container>`, and the container is named after the component.
        let names = path.dropFirst(Self.prefix.count).split(byte: "/", omittingEmptySubsequences: false)
        guard names.count == 2, components.contains(String(names[1])), names[0] == "\(names[1])-\(host)" else {
            return nil
        }
        return String(names[1])
    }

    /// Sends the component's log. With `follow`, it polls for new lines until the client disconnects.
    package func serve(_ component: String, _ request: HTTPRequest, _ response: HTTPResponseWriter) async {
        func sendBadRequest(_ message: String) {
            response.send(status: 400, headers: [("content-type", "text/plain")], body: ByteBuffer(string: message))
        }
        if ["true", "1"].contains(request.query("previous")) {
            return sendBadRequest("previous terminated container \(Go.quote(component)) not found")
        }
        var selection: LogSelection
        do throws(LogSelectionError) {
            selection = try LogSelection(request, now: Int64(Timestamp.nowSeconds() * 1000))
        } catch { return sendBadRequest(error.message) }
        let closed = ClosedFlag()
        response.onClose { closed.isSet.store(true, ordering: .relaxed) }
        response.sendHead(status: 200, headers: [("content-type", "text/plain")])
        var nextLineNumber: UInt64 = 0
        repeat {
            let batch = buffer.lines(of: component, from: nextLineNumber)
            nextLineNumber = batch.next
            let text = selection.text(of: batch.lines)
            if !text.isEmpty { response.write(ByteBuffer(string: text)) }
            // `isComplete` means that `limitBytes` has been reached.
            guard selection.follows, !selection.isComplete else { break }
            do { try await Task.sleep(for: Self.pollInterval) } catch { break }
            // Waits while the client is not reading.
            await withCheckedContinuation { continuation in response.onWritable { continuation.resume() } }
        } while !closed.isSet.load(ordering: .relaxed)
        response.end()
    }

    /// Set when the client disconnects. It is a class so that the callback can share the `Atomic`.
    private final class ClosedFlag: Sendable {
        let isSet = Atomic(false)
    }
}
