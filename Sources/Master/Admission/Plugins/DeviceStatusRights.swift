// Admission for the status of ResourceClaims. The scheduler writes the allocation, and drivers write the device status.
// Each needs an extra permission (`resourceclaims/binding`, `resourceclaims/driver`), so that a driver can neither
// allocate devices nor report on another driver's.
import API
import Access
import Objects

struct DeviceStatusRights: AdmissionPlugin {
    let authorizer: Authorizer
    private static let nodeNameExtraKey = "authentication.kubernetes.io/node-name"

    func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        let attributes = write.attributes
        guard write.operation == .update, attributes.group == "resource.k8s.io",
            attributes.resource == "resourceclaims", attributes.subresource == "status"
        else { return }
        let (old, new) = (write.old?["status"] ?? [:], write.object["status"] ?? [:])
        var issues = Issues()
        if Self.hasChanged("allocation", old, new) || Self.hasChanged("reservedFor", old, new) {
            checkBinding(attributes, reader, &issues)
        }
        if let allocation = new["allocation"], !allocation.isNull {
            for driver in Self.changedDrivers(old, new) {
                checkDriver(driver, allocation, attributes, reader, &issues)
            }
        }
        if issues.isEmpty { return }
        throw Status.invalid(
            GroupVersionKind("resource.k8s.io", "v1", "ResourceClaim"), write.objectName, issues.list)
    }

    private static func hasChanged(_ member: String, _ old: JSON, _ new: JSON) -> Bool {
        old[member]?.withoutEmpty != new[member]?.withoutEmpty
    }

    private func checkBinding(_ request: RequestAttributes, _ reader: any ObjectReader, _ issues: inout Issues) {
        var attributes = request
        // The permission must be cluster-wide, so the namespace and name are cleared.
        (attributes.subresource, attributes.namespace, attributes.name) = ("binding", "", "")
        guard let refusal = refusal(attributes, reader) else { return }
        issues.forbidden(
            "status.allocation",
            "changing status.allocation or status.reservedFor requires resource=\"resourceclaims/binding\", "
                + "verb=\"\(attributes.verb)\" permission: \(refusal)")
    }

    /// Requires permission to report on a driver's devices. The verb with `arbitrary-node:` always suffices; the one
    /// with `associated-node:` only for a service account whose pod runs on the allocated node.
    private func checkDriver(
        _ driver: String, _ allocation: JSON, _ request: RequestAttributes, _ reader: any ObjectReader,
        _ issues: inout Issues
    ) {
        let isOnAllocatedNode =
            Self.node(of: allocation).map { request.user.extra[Self.nodeNameExtraKey] == [$0] } ?? false
        let isNodeLocalAccount = isOnAllocatedNode && Impersonation.serviceAccount(request.user.name) != nil
        let verbs = (isNodeLocalAccount ? ["associated-node:"] : []) + ["arbitrary-node:"]
        var firstRefusal: String?
        for verb in verbs {
            var attributes = request
            (attributes.verb, attributes.subresource, attributes.name) = (verb + request.verb, "driver", driver)
            guard let refusal = refusal(attributes, reader) else { return }
            firstRefusal = firstRefusal ?? refusal
        }
        let names = verbs.map { $0 + request.verb }.joined(separator: " ")
        issues.forbidden(
            "status.devices",
            "changing status.devices requires resource=\"resourceclaims/driver\", verb=\"[\(names)]\" permission: "
                + (firstRefusal ?? ""))
    }

    /// The message that denies the request; nil if it is authorized.
    private func refusal(_ attributes: RequestAttributes, _ reader: any ObjectReader) -> String? {
        let decision = authorizer.authorize(attributes, reader: reader)
        return decision.outcome == .allowed ? nil : Refusals.refused(attributes, decision).message
    }
}

/// Reading a status.
extension DeviceStatusRights {
    /// The drivers whose entries in `status.devices` were added, changed or removed.
    private static func changedDrivers(_ old: JSON, _ new: JSON) -> [String] {
        func devicesByID(_ status: JSON) -> [[String]: JSON] {
            let all = status[list: "devices"].map { device in
                (["driver", "pool", "device", "shareID"].map { device[text: $0] }, device.withoutEmpty ?? [:])
            }
            return Dictionary(all, uniquingKeysWith: { $1 })
        }
        let (before, after) = (devicesByID(old), devicesByID(new))
        let changed = Set(before.keys).union(after.keys).filter { before[$0] != after[$0] }
        // The first element of a device ID is the driver.
        return Set(changed.map { $0[0] }).sorted()
    }

    /// The node's name if the allocation is restricted to exactly one node, and otherwise nil.
    private static func node(of allocation: JSON) -> String? {
        let terms = allocation["nodeSelector"]?[list: "nodeSelectorTerms"] ?? []
        guard terms.count == 1, terms[0][list: "matchExpressions"].isEmpty, terms[0][list: "matchFields"].count == 1
        else { return nil }
        let field = terms[0][list: "matchFields"][0]
        guard field[text: "key"] == "metadata.name", field[text: "operator"] == "In",
            field[list: "values"].count == 1
        else { return nil }
        return field[list: "values"][0].string
    }
}
