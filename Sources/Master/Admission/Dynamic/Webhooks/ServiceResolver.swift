// The protocol that resolves a webhook's Service to an endpoint.
import API
import KVCore
import NetHTTP

/// Resolves Services for calls of masters.
package protocol ServiceResolver: Sendable {
    /// A random ready endpoint behind the port `port` of the Service. The server's certificate must have its name,
    /// `NAME.NAMESPACE.svc`. Throws Kubernetes' refusals: unknown Service, unknown port, no ready endpoint.
    func endpoint(
        namespace: String, name: String, port: Int, view: KVView
    ) throws(StatusError) -> HTTPEndpoint
}
