// Validation and update rules of CertificateSigningRequests. The server sets the requester's identity and never takes
// it from the client. Approval and signing have their own subresources.
import API
import NetPKI
import Objects

struct CertificateSigningRequestKind: StoredKind {
    var isNamespaced: Bool { false }
    var hasStatus: Bool { true }
    var nameRule: NameRule { .pathSegment }
    private static let usages = [
        "any", "cert sign", "client auth", "code signing", "content commitment", "crl sign", "data encipherment",
        "decipher only",
        "digital signature", "email protection", "encipher only", "ipsec end system", "ipsec tunnel", "ipsec user",
        "key agreement",
        "key encipherment", "microsoft sgc", "netscape sgc", "ocsp signing", "s/mime", "server auth", "signing",
        "timestamping"
    ]
    /// The condition types that only the `approval` subresource may add or change.
    static let approvalTypes = ["Approved", "Denied"]

    func prepareNewObject(_ write: inout WriteRequest) {
        let user = write.attributes.user
        for field in ["username", "uid", "groups", "extra"] { write.object.setValue(nil, at: ["spec", field]) }
        write.object["spec", "username"] = .string(user.name)
        if !user.uid.isEmpty { write.object["spec", "uid"] = .string(user.uid) }
        if !user.groups.isEmpty { write.object["spec", "groups"] = .array(user.groups.map { .string($0) }) }
        for (key, values) in user.extra.sorted(by: { $0.key < $1.key }) {
            write.object["spec", "extra", key] = .array(values.map { .string($0) })
        }
    }

    /// Keeps the fields that this subresource may not change: `approval` writes only the conditions, `status` the whole
    /// status.
    func prepareForUpdate(_ write: inout WriteRequest, subresource: String) {
        guard let old = write.old else { return }
        let submitted = write.object
        Metadata.carryOver(&write.object, from: old)
        write.object["spec"] = old["spec"]
        switch subresource {
        case "approval":
            write.object["status"] = old["status"] ?? [:]
            write.object["status", "conditions"] = submitted["status", "conditions"].map {
                withTimestamps($0, old, write.now)
            }
        case "status":
            write.object["status"] = submitted["status"].map { status in
                var status = status
                if let list = status["conditions"] {
                    status["conditions"] = withTimestamps(keepingApprovalConditions(list, old), old, write.now)
                }
                return status
            }
        default: write.object["status"] = old["status"]
        }
    }

    /// Replaces the Approved and Denied conditions in `list` with the stored ones, if their number is unchanged.
    /// Otherwise a client that rounds timestamps would appear to modify them.
    private func keepingApprovalConditions(_ list: JSON, _ old: JSON) -> JSON {
        var conditions = list.elements
        for type in Self.approvalTypes {
            let oldConditions = self.conditions(of: old).filter { $0["type"]?.string == type }
            let indices = conditions.indices.filter { conditions[$0]["type"]?.string == type }
            guard oldConditions.count == indices.count else { continue }
            for (index, condition) in zip(indices, oldConditions) { conditions[index] = condition }
        }
        return .array(conditions)
    }

    /// Fills in each condition's missing timestamps, with `now`. An unchanged status keeps its transition time.
    private func withTimestamps(_ list: JSON, _ old: JSON, _ now: Double) -> JSON {
        let oldConditions = conditions(of: old)
        return .array(
            list.elements.map { condition in
                var condition = condition
                let oldCondition = oldConditions.first {
                    $0["type"] == condition["type"] && $0["status"] == condition["status"]
                        && $0.has("lastTransitionTime")
                }
                if (condition["lastUpdateTime"]?.string ?? "").isEmpty {
                    condition["lastUpdateTime"] = .string(Timestamp.text(now))
                }
                if (condition["lastTransitionTime"]?.string ?? "").isEmpty {
                    condition["lastTransitionTime"] =
                        oldCondition?["lastTransitionTime"] ?? .string(Timestamp.text(now))
                }
                return condition
            })
    }

    private func conditions(of request: JSON) -> [JSON] { request["status", "conditions"]?.elements ?? [] }

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        let request = spec[text: "request"]
        let printedRequest: JSON = request.isEmpty ? .null : .string(request)
        let pem = String(decoding: Base64.bytes(request) ?? [], as: UTF8.self)
        if !pem.contains("-----BEGIN CERTIFICATE REQUEST-----") {
            issues.invalid("spec.request", printedRequest, "PEM block type must be CERTIFICATE REQUEST")
        } else {
            do { _ = try CertificateRequest(pem: pem) } catch {
                issues.invalid("spec.request", printedRequest, "\(error)")
            }
        }
        let usages = spec["usages"]?.elements ?? []
        if usages.isEmpty { issues.required("spec.usages") }
        for (i, usage) in usages.enumerated() { issues.oneOf(FieldPath("spec.usages")[i], usage, Self.usages) }
        var seen = Set<JSON>()
        for (i, usage) in usages.enumerated() where !seen.insert(usage).inserted {
            issues.duplicate(FieldPath("spec.usages")[i], usage)
        }
        validateSignerName(spec[text: "signerName"], &issues)
        if let seconds = spec["expirationSeconds"]?.int, seconds < 600 {
            issues.invalid(
                "spec.expirationSeconds", .int(seconds), "may not specify a duration less than 600 seconds (10 minutes)"
            )
        }
    }

    private func validateSignerName(_ name: String, _ issues: inout Issues) {
        if name == "kubernetes.io/legacy-unknown" {
            let detail = "the legacy signerName is not allowed via this API version"
            return issues.invalid("spec.signerName", .string(name), detail)
        }
        SignerName.check(name, at: "spec.signerName", &issues)
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        guard subresource == "approval" || subresource == "status" else { return }
        let newConditions = conditions(of: new)
        let oldConditions = conditions(of: old)
        check(conditions: newConditions, &issues)
        let types = Set(newConditions.compactMap { $0["type"]?.string })
        for type in Self.approvalTypes + ["Failed"] {
            validateConditionUpdate(type, oldConditions, newConditions, subresource, &issues)
        }
        if types.isSuperset(of: Self.approvalTypes) {
            let lastApprovalType =
                newConditions.compactMap { $0["type"]?.string }.last { Self.approvalTypes.contains($0) } ?? ""
            issues.invalid(
                "status.conditions", .string(lastApprovalType), "Approved and Denied conditions are mutually exclusive")
        }
        if subresource == "status" { validateCertificate(new, old, &issues) }
    }

    private func check(conditions: [JSON], _ issues: inout Issues) {
        var seen = Set<String>()
        for (i, condition) in conditions.enumerated() {
            let path = FieldPath("status.conditions")[i]
            let type = condition[text: "type"]
            if type.isEmpty { issues.required(path["type"]) }
            let mustBeTrue = ["Approved", "Denied", "Failed"].contains(type)
            issues.requireOneOf(condition, "status", mustBeTrue ? ["True"] : ["False", "True", "Unknown"], at: path)
            if !seen.insert(type).inserted { issues.duplicate(path["type"], .string(type)) }
        }
    }

    /// Checks the conditions of one type: Approved, Denied or Failed. None may be removed. Only `approval` may add or
    /// change Approved and Denied, because a user who may only write the status must not approve requests.
    private func validateConditionUpdate(
        _ type: String, _ old: [JSON], _ new: [JSON], _ subresource: String, _ issues: inout Issues
    ) {
        let path: FieldPath = "status.conditions"
        let oldOfType = old.filter { $0["type"]?.string == type }
        let newOfType = new.filter { $0["type"]?.string == type }
        if newOfType.count < oldOfType.count {
            issues.forbidden(path, "updates may not remove a condition of type \(Go.quote(type))")
        } else if subresource != "approval" && Self.approvalTypes.contains(type) {
            if newOfType.count > oldOfType.count {
                issues.forbidden(path, "updates may not add a condition of type \(Go.quote(type))")
            } else if newOfType != oldOfType {
                issues.forbidden(path, "updates may not modify a condition of type \(Go.quote(type))")
            }
        }
    }

    private func validateCertificate(_ new: JSON, _ old: JSON, _ issues: inout Issues) {
        let newCertificate = new["status", "certificate"]?.string ?? ""
        let oldCertificate = old["status", "certificate"]?.string ?? ""
        if newCertificate == oldCertificate { return }
        let pem = String(decoding: Base64.bytes(newCertificate) ?? [], as: UTF8.self)
        if !oldCertificate.isEmpty {
            issues.forbidden("status.certificate", "updates may not modify existing certificate content")
        } else if let problem = Self.problem(ofChain: pem) {
            issues.invalid("status.certificate", "<certificate data>", problem)
        }
    }

    private static func problem(ofChain pem: String) -> String? {
        let blocks: [PEMBlock] = PEMBlock.all(in: pem).filter { $0.bytes != nil }
        for block in blocks {
            if block.type != "CERTIFICATE" {
                return "only CERTIFICATE PEM blocks are allowed, found \(Go.quote(block.type))"
            }
            if block.hasHeaders { return "no PEM block headers are permitted" }
            if block.bytes?.isEmpty == true { return "found CERTIFICATE PEM block containing 0 certificates" }
            // A certificate is a DER sequence. Its content is not parsed: a signer may use algorithms that Tern lacks.
            if block.bytes?.first != 0x30 { return "x509: malformed certificate" }
        }
        return blocks.isEmpty ? "must contain at least one CERTIFICATE PEM block" : nil
    }
}
