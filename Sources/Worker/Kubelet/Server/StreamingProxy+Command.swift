// Connects a WebSocket client of exec or attach to the runtime's streaming server.
import CRI
import NetHTTP
import PodStreams

extension StreamingProxy {
    /// Bridges a WebSocket client to the runtime's session at `url`. `chosen` is the client's subprotocol.
    func webSocketCommand(
        _ response: HTTPResponseWriter, url: String, _ options: StreamOptions, _ chosen: RemoteCommandProtocol
    ) async {
        let versions = [("X-Stream-Protocol-Version", "v4.channel.k8s.io")]
        guard let runtime = await dialRuntime(response, url: url, headers: versions)?.connection else { return }
        guard let session = await SPDYSession.start(on: runtime) else {
            runtime.abort()
            return response.plain(500, "no memory for a SPDY session")
        }
        guard
            let bridge = RemoteCommandBridge(
                session, (options.stdin, options.stdout, options.stderr, options.tty), chosen)
        else {
            session.close()
            return response.plain(502, "the container runtime closed the session")
        }
        response.upgradeToWebSocket(protocol: chosen.name, headers: []) { socket in
            bridge.join(ChannelSocket(socket: socket, isText: chosen.isText))
        }
    }
}
