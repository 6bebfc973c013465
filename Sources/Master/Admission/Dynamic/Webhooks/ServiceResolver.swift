// The protocol that resolves a webhook's Service to an endpoint.
import API
import KVCore
import NetHTTP

/// Resolves a Service to an endpoint that a master can call.
package protocol ServiceResolver: Sendable {
    /// The routes to some servers behind the Service's `port`. A server's certificate must have the name
    /// `NAME.NAMESPACE.svc`. Throws Kubernetes' errors for an unknown Service, an unknown port and no ready endpoint.
    func endpoint(
        namespace: String, name: String, port: Int, view: KVView
    ) throws(StatusError) -> HTTPEndpoint
}
