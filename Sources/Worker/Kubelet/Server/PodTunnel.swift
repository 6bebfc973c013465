// Answers CONNECT, on the kubelet's port and on that of the node proxy. Masters have no route to pods, so they tunnel
// through the pod's node. Only masters may do that, and only to reach pods on this node.
import API
import Logging
import NIOCore
import NetHTTP
import NetPKI

package struct PodTunnel: Sendable {
    private static let connectTimeout: TimeAmount = .seconds(10)

    private let client: HTTPClient

    package init(group: any EventLoopGroup, logger: Logger) {
        client = HTTPClient(configuration: HTTPClientConfiguration(), group: group, logger: logger)
    }

    /// Tunnels a master's connection to the request's target, which must be the `address:port` of a pod on this node.
    package func serve(
        _ request: HTTPRequest, _ response: HTTPResponseWriter, hasPod: (IPAddress) async -> Bool
    ) async {
        guard KubeletService.isMaster(request) else { return response.plain(403, "only masters may open tunnels\n") }
        guard let (host, port) = splitAuthority(request.target), let port, port > 0, let address = IPAddress(host),
            !address.isLoopback, !address.isLinkLocal, await hasPod(address)
        else { return response.plain(403, "no pod of this node has the address \(request.target)\n") }
        do throws(HTTPClientError) {
            let endpoint = HTTPEndpoint(host: host, port: port, isSecure: false)
            response.join(try await client.connectRaw(endpoint, timeout: Self.connectTimeout), status: 200)
        } catch {
            response.plain(502, "\(error)")
        }
    }
}

extension KubeletService {
    /// The common name of the client certificate that masters present to kubelets.
    package static let masterName = "kube-apiserver-kubelet-client"

    package static func isMaster(_ request: HTTPRequest) -> Bool {
        request.clientCertificate?.commonName == masterName
    }
}
