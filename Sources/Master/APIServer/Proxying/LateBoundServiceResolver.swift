// A late-bound Service resolver that breaks an initialization cycle: the object store calls webhooks, and webhooks are
// located through Services in that store.
import API
import Admission
import KVCore
import NetHTTP
import Synchronization

final class LateBoundServiceResolver: ServiceResolver {
    private let resolver = Mutex<(any ServiceResolver)?>(nil)

    /// Sets the resolver. While it is nil, no Service can be reached.
    func bind(to services: (any ServiceResolver)?) { resolver.withLock { $0 = services } }

    func endpoint(
        namespace: String, name: String, port: Int, view: KVView
    ) throws(StatusError) -> HTTPEndpoint {
        guard let services = resolver.withLock({ $0 }) else {
            throw Status.serviceUnavailable("this server cannot reach Services now")
        }
        return try services.endpoint(namespace: namespace, name: name, port: port, view: view)
    }
}
