// Admission for certificates. Approving or signing a CertificateSigningRequest needs the verb `approve` or `sign` for
// its signer, and no request may ask for the group `system:masters`. Writing a signer's ClusterTrustBundle needs the
// verb `attest`.
import API
import Access
import NetPKI
import Objects

struct CertificateAdmission: AdmissionPlugin {
    let authorizer: Authorizer

    func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard write.attributes.group == "certificates.k8s.io" else { return }
        switch (write.attributes.resource, write.operation, write.attributes.subresource) {
        case ("clustertrustbundles", .create, ""), ("clustertrustbundles", .update, ""):
            try checkTrustBundle(write, reader)
        case ("podcertificaterequests", .update, "status"): try checkPodCertificateSigner(write, reader)
        case ("certificatesigningrequests", .create, ""): try checkSubject(write)
        case ("certificatesigningrequests", .update, "approval"):
            try checkSignerPermission(write, verb: "approve", reader)
        case ("certificatesigningrequests", .update, "status"):
            let isUnchanged = ["certificate", "conditions"].allSatisfy { member in
                Self.statusField(write.object, member) == Self.statusField(write.old, member)
            }
            if !isUnchanged { try checkSignerPermission(write, verb: "sign", reader) }
        default: return
        }
    }

    /// A field of the request's status, or null if it is absent or empty.
    private static func statusField(_ request: JSON?, _ member: String) -> JSON {
        let value = request?["status", member] ?? .null
        return value == [] || value == "" ? .null : value
    }

    private func checkSubject(_ write: WriteRequest) throws(StatusError) {
        guard write.object["spec", "signerName"]?.string == "kubernetes.io/kube-apiserver-client",
            let bytes = Base64.bytes(write.object["spec", "request"]?.string ?? "")
        else { return }
        let request: CertificateRequest
        do { request = try CertificateRequest(pem: String(decoding: bytes, as: UTF8.self)) } catch {
            throw write.forbidden("unable to parse CSR: \(error)")
        }
        if request.organizations.contains("system:masters") {
            throw write.forbidden(
                "use of kubernetes.io/kube-apiserver-client signer with system:masters group is not allowed")
        }
    }

    /// Requires the `attest` permission to write a signer's ClusterTrustBundle. An update that changes neither spec,
    /// labels nor annotations is exempt, so that the garbage collector can change owners and finalizers.
    private func checkTrustBundle(_ write: WriteRequest, _ reader: any ObjectReader) throws(StatusError) {
        let name = write.object["spec", "signerName"]?.string ?? ""
        let isUnchanged = write.old.map { Self.attestedFields($0) == Self.attestedFields(write.object) } ?? false
        if name.isEmpty || isUnchanged || isAllowed("attest", name, write, reader) { return }
        throw write.forbidden("user not permitted to attest for signerName \(Go.quote(name))")
    }

    private static func attestedFields(_ object: JSON) -> JSON {
        ["spec": object["spec"] ?? .null, "labels": JSON(object.labels), "annotations": JSON(object.annotations)]
    }

    private func checkPodCertificateSigner(_ write: WriteRequest, _ reader: any ObjectReader) throws(StatusError) {
        let name = write.old?["spec", "signerName"]?.string ?? ""
        if write.object["status"] == write.old?["status"] || isAllowed("sign", name, write, reader) { return }
        var issues = Issues()
        issues.forbidden(
            "spec.signerName",
            "User \(Go.quote(write.attributes.user.name)) is not permitted to \"sign\" for signer \(Go.quote(name))")
        throw Status.invalid(write.kind, write.object.name, issues.list)
    }

    private func checkSignerPermission(
        _ write: WriteRequest, verb: String, _ reader: any ObjectReader
    ) throws(StatusError) {
        let name = write.old?["spec", "signerName"]?.string ?? ""
        if isAllowed(verb, name, write, reader) { return }
        throw write.forbidden("user not permitted to \(verb) requests with signerName \(Go.quote(name))")
    }

    /// Whether the author has `verb` on the signer `name`, or on all signers of its domain (`<domain>/*`).
    private func isAllowed(_ verb: String, _ name: String, _ write: WriteRequest, _ reader: any ObjectReader) -> Bool {
        let domain = name.split(byte: "/").first.map { "\($0)/*" } ?? ""
        for candidate in [name, domain] {
            let request = RequestAttributes(
                user: write.attributes.user, verb: verb, isResourceRequest: true, group: "certificates.k8s.io",
                version: "*", resource: "signers",
                name: candidate)
            if authorizer.authorize(request, reader: reader).outcome == .allowed { return true }
        }
        return false
    }
}

/// Refuses roles and bindings that would grant more than their author holds.
struct RoleEscalationAdmission: AdmissionPlugin {
    let authorizer: Authorizer

    func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        try Escalation(authorizer: authorizer).check(write, reader: reader)
    }
}
