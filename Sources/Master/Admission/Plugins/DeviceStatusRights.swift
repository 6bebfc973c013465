// Admission for the status of ResourceClaims. The scheduler writes the allocation, and drivers write the device status.
// Each needs an extra permission (`resourceclaims/binding`, `resourceclaims/driver`), so that a driver can neither
// allocate devices nor report on another driver's.
import API
import Access
import Objects

struct DeviceStatusRights: AdmissionPlugin {
    let authorizer: Authorizer
    private static let nodeExtra = "authentication.kubernetes.io/node-name"

    func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        let attributes = write.attributes
        guard write.operation == .update, attributes.group == "resource.k8s.io",
            attributes.resource == "resourceclaims", attributes.subresource == "status"
        else { return }
        let (old, new) = (write.old?["status"] ?? [:], write.object["status"] ?? [:])
        var issues = Issues()
        if Self.changes("allocation", old, new) || Self.changes("reservedFor", old, new) {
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

    private static func changes(_ member: String, _ old: JSON, _ new: JSON) -> Bool {
        old[member]?.withoutEmpty != new[member]?.withoutEmpty
    }

    private func checkBinding(_ request: RequestAttributes, _ reader: any ObjectReader, _ issues: inout Issues) {
        var asked = request
        (asked.subresource, asked.namespace, asked.name) = ("binding", "", "")
        guard let refusal = refusal(asked, reader) else { return }
        issues.forbidden(
            "status.allocation",
            "changing status.allocation or status.reservedFor requires resource=\"resourceclaims/binding\", "
                + "verb=\"\(asked.verb)\" permission: \(refusal)")
    }

    private func checkDriver(
        _ driver: String, _ allocation: JSON, _ request: RequestAttributes, _ reader: any ObjectReader,
        _ issues: inout Issues
    ) {
        let isAtNode = Self.node(of: allocation).map { request.user.extra[Self.nodeExtra] == [$0] } ?? false
        let isLocal = isAtNode && Impersonation.account(request.user.name) != nil
        let verbs = (isLocal ? ["associated-node:"] : []) + ["arbitrary-node:"]
        var first: String?
        for verb in verbs {
            var asked = request
            (asked.verb, asked.subresource, asked.name) = (verb + request.verb, "driver", driver)
            guard let refusal = refusal(asked, reader) else { return }
            first = first ?? refusal
        }
        let names = verbs.map { $0 + request.verb }.joined(separator: " ")
        issues.forbidden(
            "status.devices",
            "changing status.devices requires resource=\"resourceclaims/driver\", verb=\"[\(names)]\" permission: "
                + (first ?? ""))
    }

    /// The message that denies the request; nil if it is authorized.
    private func refusal(_ asked: RequestAttributes, _ reader: any ObjectReader) -> String? {
        let decision = authorizer.authorize(asked, reader: reader)
        return decision.outcome == .allowed ? nil : Refusals.refused(asked, decision).message
    }
}

/// Reading a status.
extension DeviceStatusRights {
    /// The drivers whose entries in `status.devices` were added, changed or removed.
    private static func changedDrivers(_ old: JSON, _ new: JSON) -> [String] {
        func reports(_ status: JSON) -> [[String]: JSON] {
            let all = status[list: "devices"].map { device in
                (["driver", "pool", "device", "shareID"].map { device[text: $0] }, device.withoutEmpty ?? [:])
            }
            return Dictionary(all, uniquingKeysWith: { $1 })
        }
        let (before, after) = (reports(old), reports(new))
        let changed = Set(before.keys).union(after.keys).filter { before[$0] != after[$0] }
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
