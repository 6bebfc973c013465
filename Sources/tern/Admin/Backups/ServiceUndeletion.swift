// Creates a deleted Service again. It keeps each address and port that the API server still grants.
import API
import APIClient

enum ServiceUndeletion {
    /// An address or a port of a Service. The API server chooses one if the Service names none.
    private enum Allocation {
        case clusterIPs, healthCheckNodePort
        case nodePort(index: Int)

        static func all(of service: JSON) -> [Allocation] {
            let nodePorts: [Allocation] = (service["spec", "ports"]?.elements ?? []).indices.map {
                .nodePort(index: $0)
            }
            return ([.clusterIPs, .healthCheckNodePort] + nodePorts).filter { $0.value(in: service) != nil }
        }

        /// The path by which a refusal names it.
        var field: String {
            switch self {
            case .clusterIPs: "spec.clusterIPs"
            case .healthCheckNodePort: "spec.healthCheckNodePort"
            case .nodePort(let index): "spec.ports[\(index)].nodePort"
            }
        }

        func value(in service: JSON) -> JSON? {
            switch self {
            case .clusterIPs where service["spec", "clusterIP"]?.string == "None": .none
            case .clusterIPs: service["spec", "clusterIPs"] ?? service["spec", "clusterIP"]
            case .healthCheckNodePort: service["spec", "healthCheckNodePort"]
            case .nodePort(let index): service["spec", "ports"]?[index]?["nodePort"]
            }
        }

        func remove(from service: inout JSON) {
            switch self {
            case .clusterIPs:
                service["spec", "clusterIP"] = nil
                service["spec", "clusterIPs"] = nil
            case .healthCheckNodePort: service["spec", "healthCheckNodePort"] = nil
            case .nodePort(let index):
                var ports: [JSON] = service["spec", "ports"]?.elements ?? []
                ports[index]["nodePort"] = nil
                service["spec", "ports"] = .array(ports)
            }
        }
    }

    /// Retries without the allocations that a refusal names. If the refusal names none, the retry drops them all.
    static func create(_ service: JSON, _ client: RESTClient) async throws(StatusError) -> JSON {
        var wanted: JSON = service
        while true {
            do throws(StatusError) {
                return try await client.create(.services, namespace: service.namespace, wanted)
            } catch {
                let stated: [Allocation] = Allocation.all(of: wanted)
                guard error.code == 422, !stated.isEmpty else { throw error }
                let fields: [String] = (error.status["details", "causes"]?.elements ?? []).compactMap {
                    $0["field"]?.string
                }
                let named: [Allocation] = stated.filter { fields.contains($0.field) }
                for allocation in named.isEmpty ? stated : named { allocation.remove(from: &wanted) }
            }
        }
    }

    /// A note for each address and port that `created` has not got back.
    static func changes(from service: JSON, to created: JSON) -> [String] {
        Allocation.all(of: service).compactMap { (allocation: Allocation) -> String? in
            guard let old = allocation.value(in: service), allocation.value(in: created) != old else { return nil }
            return "\(allocation.field) is \(allocation.value(in: created)?.text ?? "unset") instead of \(old.text)"
        }
    }
}
