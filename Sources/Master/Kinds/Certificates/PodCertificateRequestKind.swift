// Validation of PodCertificateRequests, with which a kubelet asks a signer for a pod's certificate. The request proves
// that the kubelet has the key. Neither the request nor the signer's response can change afterwards.
import API
import NetPKI
import Objects

struct PodCertificateRequestKind: StoredKind {
    init() {}
    var hasStatus: Bool { true }
    var allowsUnconditionalUpdate: Bool { false }
    static let requestBytesMax = 10 << 10
    static let chainBytesMax = 100 << 10

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        let path: FieldPath = "spec"
        SignerName.check(spec[text: "signerName"], at: path["signerName"], &issues)
        annotations(spec["unverifiedUserAnnotations"], at: path["unverifiedUserAnnotations"], &issues)
        for member in ["pod", "serviceAccount", "node"] {
            let (name, uid) = (spec[text: member + "Name"], spec[text: member + "UID"])
            issues.invalid(path[member + "Name"], .string(name), Names.dnsSubdomain(name))
            if uid.isEmpty { issues.invalid(path[member + "UID"], "", "must not be empty") }
            if uid.utf8.count > 128 { issues.tooLong(path[member + "UID"], bytesMax: 128) }
        }
        guard let seconds = spec["maxExpirationSeconds"]?.int else {
            return issues.required(path["maxExpirationSeconds"], "must be set")
        }
        let most: Int64 = SignerName.isOfKubernetes(spec[text: "signerName"]) ? 86_400 : 91 * 86_400
        if !(3600...most).contains(seconds) {
            issues.invalid(path["maxExpirationSeconds"], .int(seconds), "must be in the range [3600, \(most)]")
        }
        proof(spec, at: path, &issues)
    }

    private func annotations(_ value: JSON?, at path: FieldPath, _ issues: inout Issues) {
        var bytes = 0
        for member in value?.sortedMembers ?? [] {
            issues.invalid(path, .string(member.key), ProjectedValidation.prefixedKey(member.key.lowercased()))
            bytes += member.key.utf8.count + (member.value.string?.utf8.count ?? 0)
        }
        if bytes > Metadata.annotationBytesMax { issues.tooLong(path, bytesMax: Metadata.annotationBytesMax) }
    }

    /// Checks the proof of possession: a PKCS#10 request or, from older kubelets, a key with a signature of the pod's
    /// uid.
    private func proof(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        let fields = ["stubPKCS10Request", "pkixPublicKey", "proofOfPossession"]
        let given = fields.map { Base64.bytes(spec[text: $0]) ?? [] }
        for (field, bytes) in zip(fields, given) where bytes.count > Self.requestBytesMax {
            return issues.tooLong(path[field], bytesMax: Self.requestBytesMax)
        }
        switch given.map(\.isEmpty) {
        case [false, true, true]: request(given[0], at: path[fields[0]], &issues)
        case [true, false, false]: signature(given[2], by: given[1], spec[text: "podUID"], at: path, &issues)
        default:
            issues.invalid(
                path, "exactly one of (stubPKCS10Request) or (pkixPublicKey, proofOfPossession) must be set")
        }
    }

    private func request(_ bytes: [UInt8], at path: FieldPath, _ issues: inout Issues) {
        do throws(PKIError) {
            Self.checkKey(try CertificateRequest(der: bytes).key, at: path, &issues)
        } catch {
            if case .badSignature = error { return issues.invalid(path, "invalid signature") }
            issues.invalid(path, "must be a valid PKCS#10 CSR")
        }
    }

    private func signature(
        _ signature: [UInt8], by bytes: [UInt8], _ uid: String, at path: FieldPath, _ issues: inout Issues
    ) {
        do throws(PKIError) {
            let key = try SubjectKey(der: bytes)
            Self.checkKey(key, at: path["pkixPublicKey"], &issues)
            if issues.isEmpty && !key.signed(uid, signature) {
                issues.invalid(path["proofOfPossession"], "could not verify proof-of-possession signature")
            }
        } catch { issues.invalid(path["pkixPublicKey"], "must be a valid PKIX-serialized public key") }
    }

    private static func checkKey(_ key: SubjectKey, at path: FieldPath, _ issues: inout Issues) {
        switch key.kind {
        case .ed25519, .elliptic, .rsa(bits: 3072), .rsa(bits: 4096): return
        case .rsa(let bits):
            issues.invalid(path, .string("\(bits)-bit modulus"), "RSA keys must have modulus size 3072 or 4096")
        case .other:
            issues.invalid(path, "unknown public key type; supported types are Ed25519, ECDSA, and RSA")
        }
    }

    func validateUpdate(_ write: WriteRequest, subresource: String) -> [FieldError] {
        guard let old = write.old else { return [] }
        var issues = Issues()
        issues.add(Metadata.checkUpdate(write.object, old, isNamespaced: true, requiresQualifiedFinalizers: true))
        if subresource.isEmpty { issues.immutable("spec", write.object["spec"], old["spec"]) }
        if subresource == "status" && issues.isEmpty {
            PodCertificateAnswer(new: write.object, old: old, now: write.now).check(&issues)
        }
        return issues.list
    }
}

/// Validates the status that a signer writes: an issued certificate, a denial or a failure. The checks run in
/// Kubernetes' order and stop at the first problem.
struct PodCertificateAnswer {
    let new: JSON
    let old: JSON
    /// The current time in seconds since 1970.
    let now: Double
    private static let verdicts = ["Issued", "Denied", "Failed"]
    private static let chain: FieldPath = "status.certificateChain"

    private static func verdict(_ request: JSON) -> String? {
        (request["status"]?[list: "conditions"] ?? []).first {
            verdicts.contains($0[text: "type"]) && $0["status"] == "True"
        }?["type"]?.string
    }

    func check(_ issues: inout Issues) {
        conditions(&issues)
        guard issues.isEmpty else { return }
        let (status, before) = (new["status"] ?? [:], old["status"] ?? [:])
        if Self.verdict(old) != nil {
            if status != before {
                issues.invalid("status", "immutable after PodCertificateRequest is issued, denied, or failed")
            }
            return
        }
        switch Self.verdict(new) {
        case "Issued": certificate(status, &issues)
        case nil:
            if status != before {
                let text = #"status is immutable unless transitioning to "Issued", "Denied", or "Failed""#
                issues.invalid("status", text)
            }
        default:
            let others = (status.object?.members ?? []).filter { $0.key != "conditions" && !$0.value.isNull }
            if !others.isEmpty {
                let text = "non-condition status fields must be empty when denying or failing the PodCertificateRequest"
                issues.invalid("status", text)
            }
        }
    }

    private func conditions(_ issues: inout Issues) {
        let list = new["status"]?[list: "conditions"] ?? []
        let path: FieldPath = "status.conditions"
        for (i, condition) in list.enumerated() {
            issues.oneOf(path[i]["type"], condition["type"] ?? "", Self.verdicts)
            if i > 0 && Self.verdicts.contains(condition[text: "type"]) {
                let text = #"There may be at most one condition with type "Issued", "Denied", or "Failed""#
                issues.invalid(path[i]["type"], condition["type"], text)
            }
            issues.oneOf(path[i]["status"], condition["status"] ?? "", ["True"])
        }
        ConditionValidation.check(list, at: path, &issues)
    }

    private func certificate(_ status: JSON, _ issues: inout Issues) {
        let text = status[text: "certificateChain"]
        guard text.utf8.count <= PodCertificateRequestKind.chainBytesMax else {
            return issues.tooLong(Self.chain, bytesMax: PodCertificateRequestKind.chainBytesMax)
        }
        let blocks = PEMBlock.all(in: text)
        func refuse(_ why: String) { issues.invalid(Self.chain, .string(text), why) }
        if blocks.isEmpty { return refuse("issued certificate chain must contain at least one certificate") }
        if blocks.contains(where: { $0.type != "CERTIFICATE" }) {
            return refuse("issued certificate chain must consist entirely of CERTIFICATE PEM blocks")
        }
        var certificates: [ClientCertificate] = []
        for block in blocks {
            do throws(PKIError) { certificates.append(try ClientCertificate(der: block.bytes ?? [])) } catch {
                let which = certificates.isEmpty ? "leaf" : "intermediate"
                return refuse("\(which) certificate does not parse as valid X.509")
            }
        }
        names(certificates[0], &issues)
        guard issues.isEmpty else { return }
        guard isForKey(certificates[0]) else {
            return refuse("leaf certificate was not issued to the requested public key")
        }
        times(status, certificates[0], &issues)
    }

    private func names(_ leaf: ClientCertificate, _ issues: inout Issues) {
        for name in leaf.dnsNames {
            let shown = JSON.string(name)
            if name.isEmpty { issues.invalid(Self.chain, shown, "leaf certificate should not contain empty DNSName") }
            if name.contains("..") {
                issues.invalid(Self.chain, shown, "leaf certificate's DNSName should not contain '..'")
            }
            if name.hasPrefix(".") || name.hasSuffix(".") {
                issues.invalid(Self.chain, shown, "leaf certificate's DNSName should not start or end with '.'")
            }
        }
    }

    private func isForKey(_ leaf: ClientCertificate) -> Bool {
        let spec = old["spec"] ?? [:]
        do throws(PKIError) {
            let request = Base64.bytes(spec[text: "stubPKCS10Request"]) ?? []
            let wanted =
                request.isEmpty
                ? try SubjectKey(der: Base64.bytes(spec[text: "pkixPublicKey"]) ?? [])
                : try CertificateRequest(der: request).key
            return try SubjectKey(certificate: leaf.der) == wanted
        } catch { return false }
    }

    private func times(_ status: JSON, _ leaf: ClientCertificate, _ issues: inout Issues) {
        let path: FieldPath = "status"
        func time(_ member: String) -> Double? { status["\(member)"]?.string.flatMap(Timestamp.parse) }
        let certificate = "must be present and consistent with the issued certificate"
        let range = "must be present and in the range [notbefore+10min, notafter-10min]"
        for (member, text) in [("notBefore", certificate), ("notAfter", certificate), ("beginRefreshAt", range)]
        where time(member) == nil { issues.required(path[member], text) }
        guard let begin = time("notBefore"), let end = time("notAfter"), let refresh = time("beginRefreshAt") else {
            return
        }
        func refuse(_ member: String, _ why: String) { issues.invalid(path[member], status[member], why) }
        if begin != Double(leaf.notBefore) {
            return refuse("notBefore", "must be set to the NotBefore time encoded in the leaf certificate")
        }
        if abs(begin - now) >= 300 {
            return refuse("notBefore", "must be set to within 5 minutes of kube-apiserver's current time")
        }
        if end != Double(leaf.notAfter) {
            return refuse("notAfter", "must be set to the NotAfter time encoded in the leaf certificate")
        }
        let (lifetime, most) = (leaf.notAfter - leaf.notBefore, old["spec", "maxExpirationSeconds"]?.int ?? 86_400)
        if lifetime < 3600 {
            return issues.invalid(Self.chain, .int(lifetime), "leaf certificate lifetime must be >= 1 hour")
        }
        if lifetime > most {
            let text = "leaf certificate lifetime must be <= spec.maxExpirationSeconds (\(most))"
            return issues.invalid(Self.chain, .int(lifetime), text)
        }
        if refresh < begin + 600 { refuse("beginRefreshAt", "must be at least 10 minutes after status.notBefore") }
        if refresh > end - 600 { refuse("beginRefreshAt", "must be at least 10 minutes before status.notAfter") }
    }
}

extension Issues {
    /// Reports an invalid field without showing its value.
    mutating func invalid(_ path: FieldPath, _ detail: String) {
        add([StatusCause(reason: "FieldValueInvalid", message: "Invalid value: \(detail)", field: path.text)])
    }
}
