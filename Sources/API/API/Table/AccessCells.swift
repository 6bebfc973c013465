// Table rows of the access control and certificate kinds.
// `CellContext` (Table.swift) supplies the `object` and helpers such as `name`, `age` and `text`.

extension CellContext {
    /// The cells in the order of the kind's columns in resources.tern; nil if the kind is not handled in this file.
    func accessCells(_ kind: String) -> [JSON]? {
        switch kind {
        case "RoleBinding", "ClusterRoleBinding": roleBindingCells
        case "CertificateSigningRequest": signingRequestCells
        case "ClusterTrustBundle": [name, text("spec", "signerName", or: "<none>")]
        case "PodCertificateRequest": podCertificateCells
        case "StorageClass": storageClassCells
        case "CustomResourceDefinition": [name, object["metadata", "creationTimestamp"] ?? .null]
        case "APIService": apiServiceCells
        default: nil
        }
    }

    private var roleBindingCells: [JSON] {
        let role = "\(object["roleRef", "kind"]?.string ?? "")/\(object["roleRef", "name"]?.string ?? "")"
        let subjects = object["subjects"]?.elements ?? []
        let subjectNames = { (kind: String) in
            subjects.filter { $0["kind"]?.string == kind }.compactMap { $0["name"]?.string }.joined(separator: ", ")
        }
        let accounts = subjects.filter { $0["kind"] == "ServiceAccount" }.map { subject in
            "\(subject["namespace"]?.string ?? "")/\(subject["name"]?.string ?? "")"
        }
        return [
            name, .string(role), age, .string(subjectNames("User")), .string(subjectNames("Group")),
            .string(accounts.joined(separator: ", "))
        ]
    }

    private var signingRequestCells: [JSON] {
        let seconds = object["spec", "expirationSeconds"]?.int
        let duration = seconds.map { Timestamp.humanDuration(Double($0)) } ?? "<none>"
        return [
            name, age, text("spec", "signerName", or: "<none>"), text("spec", "username"), .string(duration),
            .string(signingState)
        ]
    }

    private var signingState: String {
        let types = (object["status", "conditions"]?.elements ?? []).compactMap { $0["type"]?.string }
        var state = types.contains("Denied") ? "Denied" : types.contains("Approved") ? "Approved" : "Pending"
        if types.contains("Failed") { state += ",Failed" }
        if object["status", "certificate"]?.string?.isEmpty == false { state += ",Issued" }
        return state
    }

    private var podCertificateCells: [JSON] {
        let types = (object["status", "conditions"]?.elements ?? []).compactMap { $0["type"]?.string }
        let state = types.last { ["Issued", "Denied", "Failed"].contains($0) } ?? "Pending"
        let userAnnotations = (object["spec", "unverifiedUserAnnotations"]?.stringMap ?? [:]).sorted { $0.key < $1.key }
        return [
            name, text("spec", "podName"), text("spec", "serviceAccountName"), text("spec", "nodeName"),
            text("spec", "signerName"), .string(state),
            .string(
                userAnnotations.isEmpty
                    ? "<none>" : userAnnotations.map { "\($0.key)=\($0.value)" }.joined(separator: ","))
        ]
    }

    private var storageClassCells: [JSON] {
        let isDefault = ["storageclass.kubernetes.io", "storageclass.beta.kubernetes.io"].contains {
            object.annotations["\($0)/is-default-class"] == "true"
        }
        return [
            .string(object.name + (isDefault ? " (default)" : "")), text("provisioner"),
            text("reclaimPolicy", or: "Delete"),
            text("volumeBindingMode", or: "<unset>"), .bool(object["allowVolumeExpansion"]?.bool ?? false), age
        ]
    }
}

extension CellContext {
    fileprivate var apiServiceCells: [JSON] {
        let service = object["spec", "service"]
        let serviceName = service.map { "\($0["namespace"]?.string ?? "")/\($0["name"]?.string ?? "")" }
        let condition = object["status", "conditions"]?.elements.first { $0["type"] == "Available" }
        let status = condition?["status"]?.string ?? "Unknown"
        let reason = condition?["reason"]?.string ?? ""
        let availability = status == "True" || reason.isEmpty ? status : "\(status) (\(reason))"
        return [name, .string(serviceName ?? "Local"), .string(availability), age]
    }
}
