// Validation of projected volumes, which combine several sources in one directory. No two files may have the same path.
import API
import Objects

struct ProjectedValidation {
    private static let keyTypes = ["RSA3072", "RSA4096", "ECDSAP256", "ECDSAP384", "ECDSAP521", "ED25519"]
    private let path: FieldPath
    private var places = Set<String>()

    static func check(_ volume: JSON, at path: FieldPath, _ issues: inout Issues) {
        VolumeValidation.mode(volume["defaultMode"], at: path["defaultMode"], &issues)
        var check = ProjectedValidation(path: path)
        for (i, source) in volume[list: "sources"].enumerated() {
            check.source(source, at: path["sources"][i], &issues)
        }
    }

    private init(path: FieldPath) { self.path = path }

    private mutating func source(_ source: JSON, at here: FieldPath, _ issues: inout Issues) {
        let kinds = [
            "secret", "configMap", "downwardAPI", "serviceAccountToken", "clusterTrustBundle", "podCertificate"
        ]
        let given = kinds.filter(source.has)
        for kind in given {
            let value = source[kind] ?? [:]
            switch kind {
            case "secret", "configMap": keys(value, at: here[kind], &issues)
            case "downwardAPI":
                for item in value[list: "items"] {
                    VolumeValidation.downward(item, at: here[kind], &issues)
                    take(item[text: "path"], of: item[text: "path"], &issues)
                }
            case "serviceAccountToken": token(value, at: here[kind], &issues)
            case "clusterTrustBundle": bundle(value, at: here[kind], &issues)
            default: certificate(value, at: here[kind], &issues)
            }
        }
        if given.count > 1 { issues.forbidden(here, "may not specify more than 1 volume type per source") }
    }

    /// Refuses a second file at the same path.
    private mutating func take(_ place: String, of source: String, _ issues: inout Issues) {
        if place.isEmpty || places.insert(place).inserted { return }
        issues.invalid(path, .string(source), "conflicting duplicate paths")
    }

    private mutating func keys(_ value: JSON, at here: FieldPath, _ issues: inout Issues) {
        issues.needText(value, "name", at: here)
        for (i, item) in value[list: "items"].enumerated() {
            VolumeValidation.file(item, at: here["items"][i], &issues)
            take(item[text: "path"], of: value[text: "name"], &issues)
        }
    }

    /// Checks a token source. As in upstream, the error for its file omits the source from the field path.
    private func token(_ token: JSON, at here: FieldPath, _ issues: inout Issues) {
        let seconds = token["expirationSeconds"]?.int ?? 0
        let place = here["expirationSeconds"]
        if seconds < 600 { issues.invalid(place, .int(seconds), "may not specify a duration less than 10 minutes") }
        if seconds > 1 << 32 {
            issues.invalid(place, .int(seconds), "may not specify a duration larger than 2^32 seconds")
        }
        VolumeValidation.relative(token, at: path, &issues)
    }

    private mutating func bundle(_ bundle: JSON, at here: FieldPath, _ issues: inout Issues) {
        switch (bundle["name"]?.string, bundle["signerName"]?.string) {
        case (.some, .some):
            let fields = ["name", "signerName", "labelSelector", "optional", "path"]
            issues.invalid(here, bundle.printed(fields), "only one of name and signerName may be used")
        case (let name?, nil):
            if name.isEmpty { issues.required(here["name"], "must be a valid object name") }
            let plain = name.split(separator: ":", omittingEmptySubsequences: false).last.map(String.init) ?? ""
            for problem in Names.dnsSubdomain(plain) {
                issues.invalid(here["name"], .string(name), "not a valid clustertrustbundlename: \(problem)")
            }
            if bundle.has("labelSelector") {
                issues.invalid(
                    here["labelSelector"], bundle["labelSelector"], "labelSelector must be unset if name is specified")
            }
        case (nil, let signer?):
            if signer.isEmpty { issues.required(here["signerName"], "must be a valid signer name") }
            SignerName.check(signer, at: here["signerName"], &issues)
            Selectors.check(bundle["labelSelector"], at: here["labelSelector"], &issues)
        case (nil, nil): issues.required(here, "either name or signerName must be specified")
        }
        VolumeValidation.relative(bundle, at: here, &issues)
        take(bundle[text: "path"], of: bundle[text: "path"], &issues)
    }

    private mutating func certificate(_ value: JSON, at here: FieldPath, _ issues: inout Issues) {
        let signer = value[text: "signerName"]
        SignerName.check(signer, at: here["signerName"], &issues)
        for key in value["userAnnotations"]?.object?.keys.sorted() ?? [] {
            issues.invalid(here["userAnnotations"], .string(key), Self.prefixedKey(key.lowercased()))
        }
        issues.oneOf(here["keyType"], value["keyType"] ?? "", Self.keyTypes)
        if let seconds = value["maxExpirationSeconds"]?.int {
            let most: Int64 = SignerName.isOfKubernetes(signer) ? 86_400 : 91 * 86_400
            let place = here["maxExpirationSeconds"]
            if seconds < 3600 {
                issues.invalid(place, .int(seconds), "if provided, maxExpirationSeconds must be >= 3600")
            }
            if seconds > most {
                issues.invalid(place, .int(seconds), "if provided, maxExpirationSeconds must be <= \(most)")
            }
        }
        let files = ["credentialBundlePath", "keyPath", "certificateChainPath"].filter { !value[text: $0].isEmpty }
        for file in files {
            issues.notReserved(here[file], value[text: file])
            take(value[text: file], of: value[text: file], &issues)
        }
        if files.isEmpty {
            issues.required(here, "specify at least one of credentialBundlePath, keyPath, and certificateChainPath")
        }
    }

    static func prefixedKey(_ key: String) -> [String] {
        let problems = Names.qualifiedName(key)
        let isPrefixed = key.contains("/")
        return problems.isEmpty && !isPrefixed ? [#"must be a domain-prefixed key (such as "acme.io/foo")"#] : problems
    }
}

/// Validation of signer names such as `example.com/signer`.
enum SignerName {
    static func isOfKubernetes(_ name: String) -> Bool {
        let host = name.prefix { $0 != "/" }
        return host == "kubernetes.io" || host.hasSuffix(".kubernetes.io")
    }

    static func check(_ name: String, at path: FieldPath, _ issues: inout Issues) {
        if name.isEmpty { return issues.required(path) }
        let parts = name.split(separator: "/", omittingEmptySubsequences: false).map(String.init)
        guard parts.count == 2 else {
            let text = "must be a fully qualified domain and path of the form 'example.com/signer-name'"
            return issues.invalid(path, .string(name), text)
        }
        if parts[0].utf8.count > 253 { issues.tooLong(path, bytesMax: 253) }
        labels(of: parts[0], Names.label, at: path, &issues)
        if !parts[0].contains(".") {
            let text = "should be a domain with at least two segments separated by dots"
            issues.invalid(path, .string(parts[0]), text)
        }
        labels(of: parts[1], Names.dnsSubdomain, at: path, &issues)
        if name.utf8.count > 571 { issues.tooLong(path, bytesMax: 571) }
    }

    /// Reports only the first invalid label.
    private static func labels(
        of part: String, _ rule: (String) -> [String], at path: FieldPath, _ issues: inout Issues
    ) {
        let labels = part.split(separator: ".", omittingEmptySubsequences: false).map(String.init)
        guard let bad = labels.first(where: { !rule($0).isEmpty }) else { return }
        for problem in rule(bad) {
            issues.invalid(path, .string(part), "validating label \(Go.quote(bad)): \(problem)")
        }
    }
}
