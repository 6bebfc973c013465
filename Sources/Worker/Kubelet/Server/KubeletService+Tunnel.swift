// The kubelet's CONNECT endpoint. Masters have no route to pods, so they tunnel through the kubelet of the pod's node.
// Only masters may use it, and only to reach pods on this node.
import API
import NetHTTP
import NetPKI
import Pods

extension KubeletService {
    /// The common name of the client certificate that masters present to kubelets.
    package static let masterName = "kube-apiserver-kubelet-client"

    /// Tunnels a master's connection to `target`, which must be the `address:port` of a pod on this node.
    func serveTunnel(_ request: HTTPRequest, _ response: HTTPResponseWriter, _ target: String) async {
        guard Self.isMaster(request) else { return response.plain(403, "only masters may open tunnels\n") }
        guard let (host, port) = splitAuthority(target), let port, port > 0, let address = IPAddress(host),
            !address.isLoopback, !address.isLinkLocal, await loop.query({ $0.hasPod(at: address) }) == true
        else { return response.plain(403, "no pod of this node has the address \(target)\n") }
        await streams.connect(to: HTTPEndpoint(host: host, port: port, isSecure: false), response)
    }

    package static func isMaster(_ request: HTTPRequest) -> Bool {
        request.clientCertificate?.commonName == masterName
    }
}
