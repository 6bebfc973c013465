// Serves `componentstatuses`, the health of the store, the scheduler and the controllers. The objects are computed, not
// stored. The scheduler and the controllers run on the leading master, and their Leases show that they are alive.
import API
import KVCore
import NIOCore
import NetHTTP
import Objects

enum ComponentHealth {
    static let kind = GroupVersionKind("", "v1", "ComponentStatus")
    /// The components in Kubernetes' order, each with the Lease that names its leader.
    static let components: [(name: String, lease: String?)] = [
        ("controller-manager", "kube-controller-manager"), ("scheduler", "kube-scheduler"), ("etcd-0", nil)
    ]

    /// The ComponentStatus of one component. `problem` is the reason why the store has no leader, if it has none.
    /// `isHeld` says whether its Lease exists, and is true for a component without one.
    static func status(_ name: String, lease: String?, isHeld: Bool, problem: String?) -> JSON {
        let error = problem ?? (isHeld ? "" : "no master holds the Lease kube-system/\(lease ?? "")")
        var condition: JSON = ["type": "Healthy", "status": error.isEmpty ? "True" : "False"]
        condition[error.isEmpty ? "message" : "error"] = .string(error.isEmpty ? "ok" : error)
        return ["metadata": ["name": .string(name)], "conditions": [condition]]
    }
}

extension APIServer {
    func respondComponents(_ exchange: Exchange, _ resource: ResourceSchema) {
        guard exchange.path.subresource.isEmpty, ["get", "list"].contains(exchange.path.verb),
            exchange.request.method == "GET"
        else { return exchange.fail(Status.methodNotAllowed()) }
        let query: ListQuery
        do { query = try listQuery(exchange, resource) } catch { return exchange.fail(error) }
        read(exchange, .linearizable) { [self] outcome in
            var (view, problem) = (objects.store.view(), String?.none)
            switch outcome {
            case .success(let read): view = read.view
            case .failure(let error): problem = error.message
            }
            let statuses = ComponentHealth.components.compactMap { component -> FeedObject? in
                guard exchange.path.name.isEmpty || exchange.path.name == component.name else { return nil }
                let isHeld = component.lease.map {
                    view.get(StoreKey.object(.leases, namespace: "kube-system", name: $0)) != nil
                }
                let json = ComponentHealth.status(
                    component.name, lease: component.lease, isHeld: isHeld ?? true, problem: problem)
                return StoredObject(StoredObject.encode(json), revision: view.revision).map {
                    FeedObject(stored: $0, namespace: "", name: component.name)
                }
            }
            sendComponents(exchange, resource, statuses, query, view.revision)
        }
    }

    private func sendComponents(
        _ exchange: Exchange, _ resource: ResourceSchema, _ statuses: [FeedObject], _ query: ListQuery,
        _ revision: Revision
    ) {
        guard exchange.path.verb == "get" else {
            let matching = statuses.filter { query.filter.matches($0) }
            // `storedBytes` only sizes the response buffer, so an estimate is enough.
            return sendList(
                exchange, resource, ListScan.Result(objects: matching, storedBytes: 1024), revision, warnings: [])
        }
        guard let object = statuses.first else {
            return exchange.fail(Status.notFound(resource.resource, exchange.path.name))
        }
        do {
            let (body, encoding) = try exchange.renderer.object(
                object.stored, resource, exchange.representation, rows: exchange.rows)
            exchange.send(200, encoding.contentType, body)
        } catch { exchange.fail(error) }
    }
}
