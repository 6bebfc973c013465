// Validation of PodCertificateRequests, with which a kubelet asks a signer for a pod's certificate. The request proves
// that the kubelet has the key. Neither the request nor the signer's response can change afterwards.
import API
import NetPKI
import Objects

struct PodCertificateRequestKind: StoredKind {
    var hasStatus: Bool { true }
    var allowsUnconditionalUpdate: Bool { false }
    static let requestBytesMax = 10 * 1024
    static let chainBytesMax = 100 * 1024

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        let path: FieldPath = "spec"
        SignerName.check(spec[text: "signerName"], at: path["signerName"], &issues)
        validateAnnotations(spec["unverifiedUserAnnotations"], at: path["unverifiedUserAnnotations"], &issues)
        for field in ["pod", "serviceAccount", "node"] {
            let (name, uid) = (spec[text: field + "Name"], spec[text: field + "UID"])
            // `invalid` adds one error per problem in the list, so none for a valid value.
            issues.invalid(path[field + "Name"], .string(name), Names.dnsSubdomain(name))
            if uid.isEmpty { issues.invalid(path[field + "UID"], "", "must not be empty") }
            if uid.utf8.count > 128 { issues.tooLong(path[field + "UID"], bytesMax: 128) }
        }
        guard let seconds = spec["maxExpirationSeconds"]?.int else {
            return issues.required(path["maxExpirationSeconds"], "must be set")
        }
        let secondsMax: Int64 = SignerName.certificateSecondsMax(spec[text: "signerName"])
        if !(3600...secondsMax).contains(seconds) {
            issues.invalid(path["maxExpirationSeconds"], .int(seconds), "must be in the range [3600, \(secondsMax)]")
        }
        validateProofOfPossession(spec, at: path, &issues)
    }

    private func validateAnnotations(_ value: JSON?, at path: FieldPath, _ issues: inout Issues) {
        var bytes = 0
        for entry in value?.sortedMembers ?? [] {
            issues.invalid(path, .string(entry.key), ProjectedValidation.prefixedKeyProblems(entry.key.lowercased()))
            bytes += entry.key.utf8.count + (entry.value.string?.utf8.count ?? 0)
        }
        if bytes > Metadata.annotationBytesMax { issues.tooLong(path, bytesMax: Metadata.annotationBytesMax) }
    }

    /// Checks the proof of possession: a PKCS#10 request or, from older kubelets, a key with a signature of the pod's
    /// uid.
    private func validateProofOfPossession(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        let fields = ["stubPKCS10Request", "pkixPublicKey", "proofOfPossession"]
        let decodedFields = fields.map { Base64.bytes(spec[text: $0]) ?? [] }
        for (field, bytes) in zip(fields, decodedFields) where bytes.count > Self.requestBytesMax {
            return issues.tooLong(path[field], bytesMax: Self.requestBytesMax)
        }
        let (pkcs10, publicKey, proof) = (decodedFields[0], decodedFields[1], decodedFields[2])
        switch (pkcs10.isEmpty, publicKey.isEmpty, proof.isEmpty) {
        case (false, true, true): validatePKCS10Request(pkcs10, at: path["stubPKCS10Request"], &issues)
        case (true, false, false): validateSignature(proof, by: publicKey, spec[text: "podUID"], at: path, &issues)
        default:
            issues.invalidWithoutValue(
                path, "exactly one of (stubPKCS10Request) or (pkixPublicKey, proofOfPossession) must be set")
        }
    }

    private func validatePKCS10Request(_ bytes: [UInt8], at path: FieldPath, _ issues: inout Issues) {
        do throws(PKIError) {
            Self.validateKeyType(try CertificateRequest(der: bytes).key, at: path, &issues)
        } catch {
            if case .badSignature = error { return issues.invalidWithoutValue(path, "invalid signature") }
            issues.invalidWithoutValue(path, "must be a valid PKCS#10 CSR")
        }
    }

    /// Checks that `signature` signs the pod's `uid`. `bytes` is the public key in DER.
    private func validateSignature(
        _ signature: [UInt8], by bytes: [UInt8], _ uid: String, at path: FieldPath, _ issues: inout Issues
    ) {
        do throws(PKIError) {
            let key = try SubjectKey(der: bytes)
            Self.validateKeyType(key, at: path["pkixPublicKey"], &issues)
            if issues.isEmpty && !key.signed(uid, signature) {
                issues.invalidWithoutValue(path["proofOfPossession"], "could not verify proof-of-possession signature")
            }
        } catch { issues.invalidWithoutValue(path["pkixPublicKey"], "must be a valid PKIX-serialized public key") }
    }

    private static func validateKeyType(_ key: SubjectKey, at path: FieldPath, _ issues: inout Issues) {
        switch key.kind {
        case .ed25519, .elliptic, .rsa(bits: 3072), .rsa(bits: 4096): return
        case .rsa(let bits):
            issues.invalid(path, .string("\(bits)-bit modulus"), "RSA keys must have modulus size 3072 or 4096")
        case .other:
            issues.invalidWithoutValue(path, "unknown public key type; supported types are Ed25519, ECDSA, and RSA")
        }
    }

    func validateUpdate(_ write: WriteRequest, subresource: String) -> [FieldError] {
        guard let old = write.old else { return [] }
        var issues = Issues()
        issues.add(Metadata.checkUpdate(write.object, old, isNamespaced: true, requiresQualifiedFinalizers: true))
        if subresource.isEmpty { issues.immutable("spec", write.object["spec"], old["spec"]) }
        if subresource == "status" && issues.isEmpty {
            PodCertificateStatusValidation(new: write.object, old: old, now: write.now).check(&issues)
        }
        return issues.list
    }
}

/// Validates the status that a signer writes: an issued certificate, a denial or a failure. The checks run in
/// Kubernetes' order and stop at the first problem.
struct PodCertificateStatusValidation {
    let new: JSON
    let old: JSON
    /// The current time in seconds since 1970.
    let now: Double
    private static let terminalTypes = ["Issued", "Denied", "Failed"]
    private static let chainPath: FieldPath = "status.certificateChain"

    /// `Issued`, `Denied` or `Failed`; nil while the request is pending.
    private static func terminalConditionType(_ request: JSON) -> String? {
        (request["status"]?[list: "conditions"] ?? []).first {
            terminalTypes.contains($0[text: "type"]) && $0["status"] == "True"
        }?["type"]?.string
    }

    func check(_ issues: inout Issues) {
        validateConditions(&issues)
        guard issues.isEmpty else { return }
        let (status, oldStatus) = (new["status"] ?? [:], old["status"] ?? [:])
        if Self.terminalConditionType(old) != nil {
            if status != oldStatus {
                issues.invalidWithoutValue(
                    "status", "immutable after PodCertificateRequest is issued, denied, or failed")
            }
            return
        }
        switch Self.terminalConditionType(new) {
        case "Issued": validateCertificateChain(status, &issues)
        case nil:
            if status != oldStatus {
                let detail = #"status is immutable unless transitioning to "Issued", "Denied", or "Failed""#
                issues.invalidWithoutValue("status", detail)
            }
        default:
            let otherFields = (status.object?.members ?? []).filter { $0.key != "conditions" && !$0.value.isNull }
            if !otherFields.isEmpty {
                let detail =
                    "non-condition status fields must be empty when denying or failing the PodCertificateRequest"
                issues.invalidWithoutValue("status", detail)
            }
        }
    }

    private func validateConditions(_ issues: inout Issues) {
        let list = new["status"]?[list: "conditions"] ?? []
        let path: FieldPath = "status.conditions"
        for (i, condition) in list.enumerated() {
            issues.oneOf(path[i]["type"], condition["type"] ?? "", Self.terminalTypes)
            if i > 0 && Self.terminalTypes.contains(condition[text: "type"]) {
                let detail = #"There may be at most one condition with type "Issued", "Denied", or "Failed""#
                issues.invalid(path[i]["type"], condition["type"], detail)
            }
            issues.oneOf(path[i]["status"], condition["status"] ?? "", ["True"])
        }
        ConditionValidation.check(list, at: path, &issues)
    }

    private func validateCertificateChain(_ status: JSON, _ issues: inout Issues) {
        let text = status[text: "certificateChain"]
        guard text.utf8.count <= PodCertificateRequestKind.chainBytesMax else {
            return issues.tooLong(Self.chainPath, bytesMax: PodCertificateRequestKind.chainBytesMax)
        }
        let blocks = PEMBlock.all(in: text)
        func reportInvalid(_ detail: String) { issues.invalid(Self.chainPath, .string(text), detail) }
        if blocks.isEmpty { return reportInvalid("issued certificate chain must contain at least one certificate") }
        if blocks.contains(where: { $0.type != "CERTIFICATE" }) {
            return reportInvalid("issued certificate chain must consist entirely of CERTIFICATE PEM blocks")
        }
        // `ClientCertificate` parses any X.509 certificate, not only a client's.
        var certificates: [ClientCertificate] = []
        for block in blocks {
            do throws(PKIError) { certificates.append(try ClientCertificate(der: block.bytes ?? [])) } catch {
                let position = certificates.isEmpty ? "leaf" : "intermediate"
                return reportInvalid("\(position) certificate does not parse as valid X.509")
            }
        }
        validateDNSNames(certificates[0], &issues)
        guard issues.isEmpty else { return }
        guard isIssuedToRequestedKey(certificates[0]) else {
            return reportInvalid("leaf certificate was not issued to the requested public key")
        }
        validateTimestamps(status, certificates[0], &issues)
    }

    private func validateDNSNames(_ leaf: ClientCertificate, _ issues: inout Issues) {
        for name in leaf.dnsNames {
            let value = JSON.string(name)
            if name.isEmpty {
                issues.invalid(Self.chainPath, value, "leaf certificate should not contain empty DNSName")
            }
            if name.contains("..") {
                issues.invalid(Self.chainPath, value, "leaf certificate's DNSName should not contain '..'")
            }
            if name.hasPrefix(".") || name.hasSuffix(".") {
                issues.invalid(Self.chainPath, value, "leaf certificate's DNSName should not start or end with '.'")
            }
        }
    }

    private func isIssuedToRequestedKey(_ leaf: ClientCertificate) -> Bool {
        let spec = old["spec"] ?? [:]
        do throws(PKIError) {
            let request = Base64.bytes(spec[text: "stubPKCS10Request"]) ?? []
            let requestedKey =
                request.isEmpty
                ? try SubjectKey(der: Base64.bytes(spec[text: "pkixPublicKey"]) ?? [])
                : try CertificateRequest(der: request).key
            return try SubjectKey(certificate: leaf.der) == requestedKey
        } catch { return false }
    }

    private func validateTimestamps(_ status: JSON, _ leaf: ClientCertificate, _ issues: inout Issues) {
        let path: FieldPath = "status"
        func time(_ field: String) -> Double? { status["\(field)"]?.string.flatMap(Timestamp.parse) }
        let certificateDetail = "must be present and consistent with the issued certificate"
        let rangeDetail = "must be present and in the range [notbefore+10min, notafter-10min]"
        for (field, detail) in [
            ("notBefore", certificateDetail), ("notAfter", certificateDetail), ("beginRefreshAt", rangeDetail)
        ]
        where time(field) == nil { issues.required(path[field], detail) }
        guard let notBefore = time("notBefore"), let notAfter = time("notAfter"),
            let beginRefreshAt = time("beginRefreshAt")
        else {
            return
        }
        func reportInvalid(_ field: String, _ detail: String) { issues.invalid(path[field], status[field], detail) }
        if notBefore != Double(leaf.notBefore) {
            return reportInvalid("notBefore", "must be set to the NotBefore time encoded in the leaf certificate")
        }
        if abs(notBefore - now) >= 300 {
            return reportInvalid("notBefore", "must be set to within 5 minutes of kube-apiserver's current time")
        }
        if notAfter != Double(leaf.notAfter) {
            return reportInvalid("notAfter", "must be set to the NotAfter time encoded in the leaf certificate")
        }
        let (lifetime, secondsMax) = (
            leaf.notAfter - leaf.notBefore, old["spec", "maxExpirationSeconds"]?.int ?? 86_400
        )
        if lifetime < 3600 {
            return issues.invalid(Self.chainPath, .int(lifetime), "leaf certificate lifetime must be >= 1 hour")
        }
        if lifetime > secondsMax {
            let detail = "leaf certificate lifetime must be <= spec.maxExpirationSeconds (\(secondsMax))"
            return issues.invalid(Self.chainPath, .int(lifetime), detail)
        }
        if beginRefreshAt < notBefore + 600 {
            reportInvalid("beginRefreshAt", "must be at least 10 minutes after status.notBefore")
        }
        if beginRefreshAt > notAfter - 600 {
            reportInvalid("beginRefreshAt", "must be at least 10 minutes before status.notAfter")
        }
    }
}
