// Validation of projected volumes, which combine several sources in one directory. No two files may have the same path.
import API
import Objects

struct ProjectedValidation {
    private static let keyTypes = ["RSA3072", "RSA4096", "ECDSAP256", "ECDSAP384", "ECDSAP521", "ED25519"]
    /// The field path of the volume's `projected`.
    private let path: FieldPath
    /// The files of the sources that have been checked so far.
    private var filePaths = Set<String>()

    static func check(_ volume: JSON, at path: FieldPath, _ issues: inout Issues) {
        VolumeValidation.validateFileMode(volume["defaultMode"], at: path["defaultMode"], &issues)
        var check = ProjectedValidation(path: path)
        for (i, source) in volume[list: "sources"].enumerated() {
            check.validateSource(source, at: path["sources"][i], &issues)
        }
    }

    private init(path: FieldPath) { self.path = path }

    private mutating func validateSource(_ source: JSON, at sourcePath: FieldPath, _ issues: inout Issues) {
        let kinds = [
            "secret", "configMap", "downwardAPI", "serviceAccountToken", "clusterTrustBundle", "podCertificate"
        ]
        let setKinds = kinds.filter(source.has)
        for kind in setKinds {
            let value = source[kind] ?? [:]
            switch kind {
            case "secret", "configMap": validateKeyItems(value, at: sourcePath[kind], &issues)
            case "downwardAPI":
                for item in value[list: "items"] {
                    VolumeValidation.validateDownwardAPIItem(item, at: sourcePath[kind], &issues)
                    registerFilePath(item[text: "path"], of: item[text: "path"], &issues)
                }
            case "serviceAccountToken": validateTokenSource(value, at: sourcePath[kind], &issues)
            case "clusterTrustBundle": validateTrustBundleSource(value, at: sourcePath[kind], &issues)
            default: validatePodCertificateSource(value, at: sourcePath[kind], &issues)
            }
        }
        if setKinds.count > 1 { issues.forbidden(sourcePath, "may not specify more than 1 volume type per source") }
    }

    /// Records the path of a file and rejects a duplicate. `source` is the value that the error shows.
    private mutating func registerFilePath(_ filePath: String, of source: String, _ issues: inout Issues) {
        if filePath.isEmpty || filePaths.insert(filePath).inserted { return }
        issues.invalid(path, .string(source), "conflicting duplicate paths")
    }

    private mutating func validateKeyItems(_ value: JSON, at sourcePath: FieldPath, _ issues: inout Issues) {
        issues.requireString(value, "name", at: sourcePath)
        for (i, item) in value[list: "items"].enumerated() {
            VolumeValidation.validateKeyItem(item, at: sourcePath["items"][i], &issues)
            registerFilePath(item[text: "path"], of: value[text: "name"], &issues)
        }
    }

    /// Checks a token source. As in upstream, the error for its file omits the source from the field path.
    private func validateTokenSource(_ token: JSON, at sourcePath: FieldPath, _ issues: inout Issues) {
        let seconds = token["expirationSeconds"]?.int ?? 0
        let secondsPath = sourcePath["expirationSeconds"]
        if seconds < 600 {
            issues.invalid(secondsPath, .int(seconds), "may not specify a duration less than 10 minutes")
        }
        if seconds > (1 << 32) {
            issues.invalid(secondsPath, .int(seconds), "may not specify a duration larger than 2^32 seconds")
        }
        VolumeValidation.validateFilePath(token, at: path, &issues)
    }

    private mutating func validateTrustBundleSource(_ bundle: JSON, at sourcePath: FieldPath, _ issues: inout Issues) {
        switch (bundle["name"]?.string, bundle["signerName"]?.string) {
        case (.some, .some):
            let fields = ["name", "signerName", "labelSelector", "optional", "path"]
            issues.invalid(sourcePath, bundle.printed(fields), "only one of name and signerName may be used")
        case (let name?, nil):
            if name.isEmpty { issues.required(sourcePath["name"], "must be a valid object name") }
            // The name of a signer's bundle has a prefix such as `example.com:signer:`, which is not checked.
            let unprefixedName =
                name.split(separator: ":", omittingEmptySubsequences: false).last.map(String.init) ?? ""
            for problem in Names.dnsSubdomain(unprefixedName) {
                issues.invalid(sourcePath["name"], .string(name), "not a valid clustertrustbundlename: \(problem)")
            }
            if bundle.has("labelSelector") {
                issues.invalid(
                    sourcePath["labelSelector"], bundle["labelSelector"],
                    "labelSelector must be unset if name is specified")
            }
        case (nil, let signer?):
            if signer.isEmpty { issues.required(sourcePath["signerName"], "must be a valid signer name") }
            SignerName.check(signer, at: sourcePath["signerName"], &issues)
            Selectors.check(bundle["labelSelector"], at: sourcePath["labelSelector"], &issues)
        case (nil, nil): issues.required(sourcePath, "either name or signerName must be specified")
        }
        VolumeValidation.validateFilePath(bundle, at: sourcePath, &issues)
        registerFilePath(bundle[text: "path"], of: bundle[text: "path"], &issues)
    }

    private mutating func validatePodCertificateSource(_ value: JSON, at sourcePath: FieldPath, _ issues: inout Issues)
    {
        let signer = value[text: "signerName"]
        SignerName.check(signer, at: sourcePath["signerName"], &issues)
        for key in value["userAnnotations"]?.object?.keys.sorted() ?? [] {
            issues.invalid(sourcePath["userAnnotations"], .string(key), Self.prefixedKeyProblems(key.lowercased()))
        }
        issues.oneOf(sourcePath["keyType"], value["keyType"] ?? "", Self.keyTypes)
        if let seconds = value["maxExpirationSeconds"]?.int {
            let secondsMax: Int64 = SignerName.certificateSecondsMax(signer)
            let secondsPath = sourcePath["maxExpirationSeconds"]
            if seconds < 3600 {
                issues.invalid(secondsPath, .int(seconds), "if provided, maxExpirationSeconds must be >= 3600")
            }
            if seconds > secondsMax {
                issues.invalid(secondsPath, .int(seconds), "if provided, maxExpirationSeconds must be <= \(secondsMax)")
            }
        }
        let files = ["credentialBundlePath", "keyPath", "certificateChainPath"].filter { !value[text: $0].isEmpty }
        for file in files {
            issues.validateNonReservedPath(sourcePath[file], value[text: file])
            registerFilePath(value[text: file], of: value[text: file], &issues)
        }
        if files.isEmpty {
            issues.required(
                sourcePath, "specify at least one of credentialBundlePath, keyPath, and certificateChainPath")
        }
    }

    /// The problems of a key that must have a domain prefix, such as `acme.io/foo`.
    static func prefixedKeyProblems(_ key: String) -> [String] {
        let problems = Names.qualifiedName(key)
        let isPrefixed = key.contains("/")
        return problems.isEmpty && !isPrefixed ? [#"must be a domain-prefixed key (such as "acme.io/foo")"#] : problems
    }
}

/// Validation of signer names such as `example.com/signer`.
enum SignerName {
    /// The longest lifetime of a pod certificate: one day for Kubernetes' own signers, 91 days for others.
    static func certificateSecondsMax(_ name: String) -> Int64 {
        let secondsPerDay: Int64 = 86_400
        return isKubernetesSigner(name) ? secondsPerDay : 91 * secondsPerDay
    }

    private static func isKubernetesSigner(_ name: String) -> Bool {
        let host = name.prefix { $0 != "/" }
        return host == "kubernetes.io" || host.hasSuffix(".kubernetes.io")
    }

    static func check(_ name: String, at path: FieldPath, _ issues: inout Issues) {
        if name.isEmpty { return issues.required(path) }
        let parts = name.split(separator: "/", omittingEmptySubsequences: false).map(String.init)
        guard parts.count == 2 else {
            let detail = "must be a fully qualified domain and path of the form 'example.com/signer-name'"
            return issues.invalid(path, .string(name), detail)
        }
        if parts[0].utf8.count > 253 { issues.tooLong(path, bytesMax: 253) }
        validateLabels(of: parts[0], Names.label, at: path, &issues)
        if !parts[0].contains(".") {
            let detail = "should be a domain with at least two segments separated by dots"
            issues.invalid(path, .string(parts[0]), detail)
        }
        validateLabels(of: parts[1], Names.dnsSubdomain, at: path, &issues)
        // Kubernetes' limit leaves room for `<domain>/<namespace>.<name>`: 253 + 1 + 63 + 1 + 253 bytes.
        if name.utf8.count > 571 { issues.tooLong(path, bytesMax: 571) }
    }

    /// Reports only the first invalid label.
    private static func validateLabels(
        of part: String, _ rule: (String) -> [String], at path: FieldPath, _ issues: inout Issues
    ) {
        let labels = part.split(separator: ".", omittingEmptySubsequences: false).map(String.init)
        guard let invalidLabel = labels.first(where: { !rule($0).isEmpty }) else { return }
        for problem in rule(invalidLabel) {
            issues.invalid(path, .string(part), "validating label \(Go.quote(invalidLabel)): \(problem)")
        }
    }
}
