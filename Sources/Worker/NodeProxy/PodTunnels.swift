// Serves the tunnels through which masters reach this node's pods, also while the worker does not run. Only masters may
// use them, and only for the addresses that the worker has last listed.
import API
import Kubelet
import Logging
import NIOCore
import NetHTTP
import NodeSetup

struct PodTunnels: HTTPService {
    let tunnel: PodTunnel
    let files: NodeProxyFiles
    let logger: Logger

    func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        guard request.method == "CONNECT" else {
            return response.send(status: 405, headers: [], body: ByteBuffer(string: "this port only opens tunnels\n"))
        }
        Task { await tunnel.serve(request, response, hasPod: hasPod) }
    }

    /// Reads the file each time, because a master may learn of a pod sooner than the next round would.
    private func hasPod(at address: IPAddress) -> Bool {
        do { return try files.orders().pods.contains(address) } catch {
            logger.error("the list of this node's pods is unreadable: \(error)")
            return false
        }
    }
}
