// Proxies exec, attach and port-forward sessions between the API server and the runtime's streaming server.
// Bytes are forwarded with backpressure and never stored.
import PodStreams
import API
import CRI
import Logging
import NIOCore
import NIOHTTP1
import NetHTTP

struct StreamingProxy: Sendable {
    let client: HTTPClient
    let logger: Logger

    init(group: any EventLoopGroup, logger: Logger) {
        client = HTTPClient(configuration: HTTPClientConfiguration(), group: group, logger: logger)
        self.logger = logger
    }

    // MARK: exec and attach

    /// Connects a WebSocket or SPDY client to the runtime's exec or attach session at `url`.
    func remoteCommand(
        _ request: HTTPRequest, _ response: HTTPResponseWriter, url: String, _ options: StreamOptions
    ) async {
        switch request.upgradeProtocol {
        case "websocket":
            let offered = WebSocketHandshake.offered(request)
            guard let chosen = RemoteCommandProtocol.choose(offered) else {
                return response.plain(403, "unable to upgrade: no supported subprotocol among \(offered)")
            }
            await webSocketCommand(response, url: url, options, chosen)
        case .some(let name) where name.hasPrefix("spdy/"): await passThrough(request, response, url: url)
        default: response.plain(400, "Upgrade request required")
        }
    }

    /// Pipes a SPDY client's connection to the runtime without translation.
    private func passThrough(_ request: HTTPRequest, _ response: HTTPResponseWriter, url: String) async {
        let versions = request.headers["X-Stream-Protocol-Version"].map { ("X-Stream-Protocol-Version", $0) }
        guard let runtimeResponse = await dialRuntime(response, url: url, headers: versions),
            let runtime = runtimeResponse.connection
        else {
            return
        }
        let versionHeaders = runtimeResponse.headers.filter { $0.name.lowercased() == "x-stream-protocol-version" }.map
        {
            ($0.name, $0.value)
        }
        response.upgradeToRaw(
            status: 101, headers: [("Upgrade", "SPDY/3.1"), ("Connection", "Upgrade")] + versionHeaders
        ) {
            $0.pipe(to: runtime)
        }
    }

    /// Opens a SPDY connection to the runtime's streaming server. On failure, sends the error to the client and returns
    /// nil.
    func dialRuntime(
        _ response: HTTPResponseWriter, url: String, headers: [(String, String)]
    ) async
        -> HTTPUpgradeResponse?
    {
        do throws(HTTPClientError) {
            let request = try HTTPClientRequest(
                method: "POST", url: url, headers: [("Upgrade", "SPDY/3.1"), ("Connection", "Upgrade")] + headers)
            let runtimeResponse = try await client.upgrade(request)
            guard runtimeResponse.connection != nil else {
                response.send(
                    status: runtimeResponse.status, headers: [("content-type", "text/plain")],
                    body: runtimeResponse.body)
                return nil
            }
            return runtimeResponse
        } catch {
            response.plain(502, "error dialing the container runtime: \(error)")
            return nil
        }
    }

    // MARK: port-forward

    private static let portsMax = 32

    /// Forwards ports over plain SPDY, over SPDY inside a WebSocket (as kubectl does), or over the channels of a
    /// WebSocket.
    func portForward(
        _ request: HTTPRequest, _ response: HTTPResponseWriter, url: String, ports: [Int32]
    ) async {
        switch request.upgradeProtocol {
        case "websocket":
            let offered = WebSocketHandshake.offered(request)
            guard offered.contains(SPDYTunnel.subprotocol) else {
                return await forwardChannels(response, url: url, offered, ports)
            }
            let versions = [("X-Stream-Protocol-Version", "portforward.k8s.io")]
            guard let runtime = await dialRuntime(response, url: url, headers: versions)?.connection else { return }
            response.upgradeToWebSocket(protocol: SPDYTunnel.subprotocol, headers: []) { SPDYTunnel.join($0, runtime) }
        case .some(let name) where name.hasPrefix("spdy/"): await passThrough(request, response, url: url)
        default: response.plain(400, "Upgrade request required")
        }
    }

    /// Forwards ports over a WebSocket that has a data channel and an error channel for each port.
    private func forwardChannels(
        _ response: HTTPResponseWriter, url: String, _ offered: [String], _ ports: [Int32]
    ) async {
        let supported: [RemoteCommandProtocol] = [.v4, .v4Text]
        // Port-forwarding uses the same subprotocol names as remote commands.
        let chosen = offered.isEmpty ? .unnamed : supported.first { offered.contains($0.rawValue) }
        guard let chosen else {
            return response.plain(403, "unable to upgrade: no supported subprotocol among \(offered)")
        }
        let numbers = ports.compactMap { UInt16(exactly: $0) }
        guard !numbers.isEmpty, numbers.count == ports.count, numbers.count <= Self.portsMax else {
            return response.plain(400, "query parameter \"port\" is required")
        }
        let versions = [("X-Stream-Protocol-Version", "portforward.k8s.io")]
        guard let runtime = await dialRuntime(response, url: url, headers: versions)?.connection else { return }
        guard let session = await SPDYSession.start(on: runtime) else {
            runtime.abort()
            return response.plain(500, "no memory for a SPDY session")
        }
        guard let bridge = PortForwardBridge(session, ports: numbers) else {
            session.close()
            return response.plain(502, "the container runtime closed the session")
        }
        response.upgradeToWebSocket(protocol: chosen.name, headers: []) { socket in
            bridge.join(ChannelSocket(socket: socket, isText: chosen.isText))
        }
    }
}
