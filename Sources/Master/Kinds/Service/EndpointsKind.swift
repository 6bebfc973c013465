// Validation of Endpoints, the addresses behind a Service.
import API
import Objects

struct EndpointsKind: StoredKind {
    var createsOnUpdate: Bool { true }

    func check(_ object: JSON, _ issues: inout Issues) {
        for (i, subset) in object[list: "subsets"].enumerated() {
            validateSubset(subset, at: FieldPath("subsets")[i], &issues)
        }
    }

    /// Unchanged subsets are not validated again, because older rules may have accepted them.
    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if new["subsets"] != old["subsets"] { check(new, &issues) }
    }

    func warnings(_ write: WriteRequest) -> [String] {
        if write.object["metadata", "labels", "endpoints.kubernetes.io/managed-by"] == "endpoint-controller" {
            return []
        }
        var warnings: [String] = []
        for (i, subset) in write.object[list: "subsets"].enumerated() {
            for list in ["addresses", "notReadyAddresses"] {
                for (j, address) in subset[list: list].enumerated() {
                    warnings += AddressRules.warnings(address[text: "ip"], at: FieldPath("subsets")[i][list][j]["ip"])
                }
            }
        }
        return warnings
    }

    private func validateSubset(_ subset: JSON, at path: FieldPath, _ issues: inout Issues) {
        let lists = ["addresses", "notReadyAddresses"]
        if lists.allSatisfy({ subset[list: $0].isEmpty }) {
            issues.required(path, "must specify `addresses` or `notReadyAddresses`")
        }
        for list in lists {
            for (i, address) in subset[list: list].enumerated() { validateAddress(address, at: path[list][i], &issues) }
        }
        let ports = subset[list: "ports"]
        for (i, port) in ports.enumerated() {
            validatePort(port, isOnlyPort: ports.count == 1, at: path["ports"][i], &issues)
        }
    }

    private func validateAddress(_ address: JSON, at path: FieldPath, _ issues: inout Issues) {
        let text = address[text: "ip"]
        // `invalid` adds one error per problem in the list, so none for a valid value.
        issues.invalid(path["ip"], .string(text), AddressRules.problems(text))
        let host = address[text: "hostname"]
        if !host.isEmpty { issues.invalid(path["hostname"], .string(host), Names.label(host)) }
        if let node = address["nodeName"]?.string {
            issues.invalid(path["nodeName"], .string(node), Names.dnsSubdomain(node))
        }
        AddressRules.validateDestination(text, at: path["ip"], &issues)
    }

    private func validatePort(_ port: JSON, isOnlyPort: Bool, at path: FieldPath, _ issues: inout Issues) {
        let name = port[text: "name"]
        if name.isEmpty {
            if !isOnlyPort { issues.required(path["name"]) }
        } else {
            issues.invalid(path["name"], .string(name), Names.label(name))
        }
        issues.port(path["port"], port["port"])
        issues.requireOneOf(port, "protocol", ["SCTP", "TCP", "UDP"], at: path)
        EndpointPorts.validateAppProtocol(port, at: path, &issues)
    }
}

enum EndpointPorts {
    /// Checks a port's `appProtocol`, if it has one.
    static func validateAppProtocol(_ port: JSON, at path: FieldPath, _ issues: inout Issues) {
        guard let name = port["appProtocol"]?.string else { return }
        issues.invalid(path["appProtocol"], .string(name), Names.qualifiedName(name))
    }
}
