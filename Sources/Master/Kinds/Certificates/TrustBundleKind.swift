// Validation of ClusterTrustBundles, which publish a signer's CA certificates. Only complete, distinct CA certificates
// are accepted, because pods receive the text unchanged.
import API
import NetPKI

struct TrustBundleKind: StoredKind {
    var isNamespaced: Bool { false }
    /// The general name rule is lenient, because the name of a signer's bundle contains colons. `validateNames` applies
    /// the exact rule.
    var nameRule: NameRule { .pathSegment }
    var allowsUnconditionalUpdate: Bool { false }
    static let bytesMax = 1024 * 1024

    func check(_ object: JSON, _ issues: inout Issues) {
        validateNames(object, &issues)
        validatePrefix(object, &issues)
        Self.check(bundle: object["spec", "trustBundle"]?.string ?? "", at: "spec.trustBundle", &issues)
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        validateNames(new, &issues)
        issues.addNewFaults(of: new, since: old, validatePrefix)
        if new["spec", "trustBundle"] != old["spec", "trustBundle"] {
            Self.check(bundle: new["spec", "trustBundle"]?.string ?? "", at: "spec.trustBundle", &issues)
        }
        issues.immutable("spec.signerName", new["spec", "signerName"] ?? "", old["spec", "signerName"] ?? "")
    }

    private func validateNames(_ object: JSON, _ issues: inout Issues) {
        let signer = object["spec", "signerName"]?.string ?? ""
        if !object.name.isEmpty {
            // `invalid` adds one error per problem in the list, so none for a valid value.
            issues.invalid("metadata.name", .string(object.name), Self.problems(ofName: object.name, signer))
        }
        if !signer.isEmpty { SignerName.check(signer, at: "spec.signerName", &issues) }
    }

    private func validatePrefix(_ object: JSON, _ issues: inout Issues) {
        guard let prefix = object["metadata", "generateName"]?.string, !prefix.isEmpty else { return }
        let signer: String = object["spec", "signerName"]?.string ?? ""
        issues.invalid("metadata.generateName", .string(prefix), Self.problems(ofName: prefix, signer, isPrefix: true))
    }

    /// Checks a bundle's name. A bundle of the signer `example.com/signer` must have a name that begins with
    /// `example.com:signer:`. A bundle without a signer must have no colon in its name.
    private static func problems(ofName name: String, _ signer: String, isPrefix: Bool = false) -> [String] {
        guard !signer.isEmpty else {
            if name.contains(":") { return ["ClusterTrustBundle without signer name must not have \":\" in its name"] }
            return NameRule.subdomain.problems(name, isPrefix: isPrefix)
        }
        let prefix = String(signer.map { $0 == "/" ? ":" : $0 }) + ":"
        guard name.hasPrefix(prefix) else {
            return ["ClusterTrustBundle for signerName \(signer) must be named with prefix \(prefix)"]
        }
        return NameRule.subdomain.problems(String(name.dropFirst(prefix.count)), isPrefix: isPrefix)
    }

    private static func check(bundle: String, at path: FieldPath, _ issues: inout Issues) {
        guard bundle.utf8.count <= bytesMax else { return issues.tooLong(path, bytesMax: bytesMax) }
        var indicesByCertificate: [[UInt8]: [Int]] = [:]
        var problems: [String] = []
        for (i, block) in PEMBlock.all(in: bundle).enumerated() {
            if let problem = problem(of: block) {
                problems.append("entry \(i) \(problem)")
            } else {
                indicesByCertificate[block.bytes ?? [], default: []].append(i)
            }
        }
        if problems.isEmpty && indicesByCertificate.isEmpty {
            problems = ["at least one trust anchor must be provided"]
        }
        if problems.isEmpty {
            problems = indicesByCertificate.values.filter { $0.count > 1 }.sorted { $0[0] < $1[0] }.map { indices in
                "duplicate trust anchor (indices [\(indices.map(String.init).joined(separator: " "))])"
            }
        }
        issues.invalid(path, "<value omitted>", problems)
    }

    /// The reason why the block is not a CA certificate, worded to follow "entry 0"; nil if it is one.
    private static func problem(of block: PEMBlock) -> String? {
        if block.type != "CERTIFICATE" { return "has bad block type: \(block.type)" }
        if block.hasHeaders { return "has PEM block headers" }
        do throws(PKIError) {
            guard let bytes = block.bytes else { return "does not parse as X.509" }
            return try ClientCertificate(der: bytes).isAuthority ? nil : "does not have the CA bit set"
        } catch { return "does not parse as X.509" }
    }
}
