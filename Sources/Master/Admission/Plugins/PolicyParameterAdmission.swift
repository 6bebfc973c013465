// Requires the author of an admission policy or binding to have read access to its parameter objects. Otherwise
// expressions could reveal objects that the author may not see.
import API
import Access
import Kinds
import Objects

struct PolicyParameterAdmission: AdmissionPlugin {
    let authorizer: Authorizer

    func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        let attributes = write.attributes
        guard attributes.group == KindTable.admissionGroup, attributes.subresource.isEmpty,
            [.create, .update].contains(write.operation), !attributes.user.groups.contains("system:masters")
        else { return }
        switch attributes.resource {
        case "validatingadmissionpolicies", "mutatingadmissionpolicies": try checkPolicy(write, reader)
        case "validatingadmissionpolicybindings", "mutatingadmissionpolicybindings": try checkBinding(write, reader)
        default: return
        }
    }

    private func checkPolicy(_ write: WriteRequest, _ reader: any ObjectReader) throws(StatusError) {
        guard let kind = write.object["spec", "paramKind"], !kind.isNull, write.old?["spec", "paramKind"] != kind else {
            return
        }
        var request = self.request(write, "get", kind, reader)
        (request.name, request.namespace) = ("*", "*")
        if authorizer.authorize(request, reader: reader).outcome == .allowed { return }
        let text =
            "user \(Self.describe(write.attributes.user)) must have \"get\" permission on all objects of the "
            + "referenced paramKind (kind=\(kind.kind), apiVersion=\(kind.apiVersion))"
        throw refusal(write, "spec.paramKind", text)
    }

    private func checkBinding(_ write: WriteRequest, _ reader: any ObjectReader) throws(StatusError) {
        let spec = write.object["spec"] ?? [:]
        guard let reference = spec["paramRef"], !reference.isNull else { return }
        let oldSpec = write.old?["spec"]
        if oldSpec?["paramRef"] == reference && oldSpec?["policyName"] == spec["policyName"] { return }
        let policies = write.attributes.resource.replacing("policybindings", with: "policies")
        let name = spec[text: "policyName"]
        let policy = reader.get(
            GroupVersionResource(KindTable.admissionGroup, "v1", policies), namespace: nil, name: name)
        let verb = reference[text: "name"].isEmpty ? "list" : "get"
        var request = self.request(write, verb, policy?["spec", "paramKind"], reader)
        request.name = reference[text: "name"]
        request.namespace = reference[text: "namespace"]
        if authorizer.authorize(request, reader: reader).outcome == .allowed { return }
        let user = Self.describe(write.attributes.user)
        if policy == nil {
            let text =
                "unable to get policy \(name) to determine minimum required permissions and user \(user) does not have "
                + "\"\(verb)\" permission for all groups, versions and resources"
            throw refusal(write, "spec.paramRef", text)
        }
        let text = "user \(user) does not have \"\(verb)\" permission on the object referenced by paramRef"
        throw refusal(write, "spec.paramRef", text)
    }

    /// The request that the author must be allowed to make for the parameters. If their kind is unknown, it covers all
    /// resources.
    private func request(
        _ write: WriteRequest, _ verb: String, _ kind: JSON?, _ reader: any ObjectReader
    ) -> RequestAttributes {
        let parameterKind = kind.map { GroupVersionKind(apiVersion: $0.apiVersion, kind: $0.kind) }
        return RequestAttributes(
            user: write.attributes.user, verb: verb, isResourceRequest: true, group: parameterKind?.group ?? "*",
            version: parameterKind?.version ?? "*", resource: parameterKind.flatMap(reader.resource)?.resource ?? "*")
    }

    /// Formats a user as kube-apiserver does.
    private static func describe(_ user: UserInfo) -> String {
        let extra = user.extra.sorted { $0.key < $1.key }.map { "\($0.key):[\($0.value.joined(separator: " "))]" }
        let groups = user.groups.joined(separator: " ")
        return "&{\(user.name) \(user.uid) [\(groups)] map[\(extra.joined(separator: " "))]}"
    }

    private func refusal(_ write: WriteRequest, _ field: FieldPath, _ text: String) -> StatusError {
        var issues = Issues()
        issues.forbidden(field, text)
        return Status.invalid(write.kind, write.objectName, issues.list)
    }
}
