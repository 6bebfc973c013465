// Validation of Ingresses. The API server only stores them; an ingress controller that the user installs routes the
// traffic.
import API
import KVCore
import Objects

struct IngressKind: StoredKind {
    var hasStatus: Bool { true }
    var hasGeneration: Bool { true }
    private static let classAnnotation = "kubernetes.io/ingress.class"

    func prepareNewObject(_ write: inout WriteRequest) { write.object["status"] = ["loadBalancer": [:]] }

    func check(_ object: JSON, _ issues: inout Issues) {
        validateSpec(object["spec"] ?? [:], at: "spec", &issues)
        let name = object["spec", "ingressClassName"]?.string
        if let annotatedClass = object.annotations[Self.classAnnotation], let name, annotatedClass != name {
            let path = FieldPath("annotations")[Self.classAnnotation]
            issues.invalid(path, .string(annotatedClass), "must match `ingressClassName` when both are specified")
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        issues.addNewFaults(of: new, since: old) { ingress, issues in
            if subresource.isEmpty { return validateSpec(ingress["spec"] ?? [:], at: "spec", &issues) }
            validateStatus(of: ingress, &issues)
        }
    }

    /// Warns about the addresses of a valid status. The API server asks for `warnings` only for the object itself.
    func allocate(_ write: inout WriteRequest, reader: any ObjectReader, view: KVView) throws(StatusError) {
        guard write.attributes.subresource == "status" else { return }
        for (i, entry) in (write.object["status", "loadBalancer", "ingress"]?.elements ?? []).enumerated() {
            write.warnings += AddressRules.warnings(entry[text: "ip"], at: FieldPath("status.loadBalancer.ingress")[i])
        }
    }

    private func validateStatus(of ingress: JSON, _ issues: inout Issues) {
        for (i, entry) in (ingress["status", "loadBalancer", "ingress"]?.elements ?? []).enumerated() {
            let path = FieldPath("status.loadBalancer.ingress")[i]
            let address = entry[text: "ip"]
            if !address.isEmpty { issues.invalid(path["ip"], .string(address), AddressRules.problems(address)) }
            let host = entry[text: "hostname"]
            if !host.isEmpty { IngressHosts.check(host, allowsWildcard: false, at: path["hostname"], &issues) }
        }
    }

    private func validateSpec(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        let rules = spec[list: "rules"]
        if rules.isEmpty && !spec.has("defaultBackend") {
            issues.invalid(path, spec["rules"], "either `defaultBackend` or `rules` must be specified")
        }
        if spec.has("defaultBackend") {
            IngressBackend.check(spec["defaultBackend"] ?? [:], at: path["defaultBackend"], &issues)
        }
        for (i, rule) in rules.enumerated() { validateRule(rule, at: path["rules"][i], &issues) }
        for (i, entry) in spec[list: "tls"].enumerated() {
            let tlsPath = path["tls"][i]
            for (j, host) in entry[list: "hosts"].enumerated() {
                let text = host.string ?? ""
                // Given a list of problems, `invalid` reports each of them, and nothing if the list is empty.
                issues.invalid(tlsPath["hosts"][j], host, IngressHosts.problems(text))
            }
            let secret = entry[text: "secretName"]
            if !secret.isEmpty { issues.invalid(tlsPath["secretName"], .string(secret), Names.dnsSubdomain(secret)) }
        }
        if let name = spec["ingressClassName"]?.string {
            issues.invalid(path["ingressClassName"], .string(name), Names.dnsSubdomain(name))
        }
    }

    private func validateRule(_ rule: JSON, at path: FieldPath, _ issues: inout Issues) {
        let host = rule[text: "host"]
        if !host.isEmpty { IngressHosts.check(host, at: path["host"], &issues) }
        guard let http = rule["http"], !http.isNull else { return }
        let paths = http[list: "paths"]
        if paths.isEmpty { issues.required(path["http"]["paths"]) }
        for (i, httpPath) in paths.enumerated() { validateHTTPPath(httpPath, at: path["http"]["paths"][i], &issues) }
    }

    private func validateHTTPPath(_ httpPath: JSON, at path: FieldPath, _ issues: inout Issues) {
        guard let type = httpPath["pathType"]?.string else {
            return issues.required(path["pathType"], "pathType must be specified")
        }
        let text = httpPath[text: "path"]
        // Both types match the path literally, so it must be absolute and normalized.
        let isLiteral = type == "Exact" || type == "Prefix"
        if isLiteral || type == "ImplementationSpecific" {
            if !text.hasPrefix(bytes: "/") && (isLiteral || !text.isEmpty) {
                issues.invalid(path["path"], .string(text), "must be an absolute path")
            }
            if isLiteral { Self.validatePathSegments(text, at: path["path"], &issues) }
        } else {
            issues.unsupported(path["pathType"], .string(type), ["Exact", "ImplementationSpecific", "Prefix"])
        }
        IngressBackend.check(httpPath["backend"] ?? [:], at: path["backend"], &issues)
    }

    /// Checks the segments of a path, and rejects those that different proxies could interpret differently.
    private static func validatePathSegments(_ text: String, at path: FieldPath, _ issues: inout Issues) {
        for sequence in ["//", "/./", "/../", "%2f", "%2F"] where text.contains(sequence) {
            issues.invalid(path, .string(text), "must not contain '\(sequence)'")
        }
        for suffix in ["/..", "/."] where text.hasSuffix(suffix) {
            issues.invalid(path, .string(text), "cannot end with '\(suffix)'")
        }
    }

    func warnings(_ write: WriteRequest) -> [String] {
        guard write.old == nil, write.object.annotations[Self.classAnnotation] != nil,
            write.object["spec", "ingressClassName"] == nil
        else { return [] }
        return [
            "annotation \(Go.quote(Self.classAnnotation)) is deprecated, please use 'spec.ingressClassName' instead"
        ]
    }
}

/// Validation of host names, which may begin with the wildcard `*.`.
enum IngressHosts {
    static func problems(_ host: String) -> [String] {
        host.contains("*") ? Names.wildcardSubdomain(host) : Names.dnsSubdomain(host)
    }

    /// Reports the `problems` of the host, and also rejects an IP address.
    static func check(_ host: String, allowsWildcard: Bool = true, at path: FieldPath, _ issues: inout Issues) {
        // An address with leading zeros counts too.
        let isAddress: Bool = !AddressRules.problems(host).contains(Names.addressText)
        if isAddress { issues.invalid(path, .string(host), "must be a DNS name, not an IP address") }
        issues.invalid(path, .string(host), allowsWildcard ? problems(host) : Names.dnsSubdomain(host))
    }
}

/// The target of the traffic: a port of a service, or an object that the controller knows.
enum IngressBackend {
    static func check(_ backend: JSON, at path: FieldPath, _ issues: inout Issues) {
        switch (backend.has("resource"), backend.has("service")) {
        case (true, true): issues.invalid(path, "", "cannot set both resource and service backends")
        case (true, false): validateObjectReference(backend["resource"] ?? [:], at: path["resource"], &issues)
        case (false, true): validateService(backend["service"] ?? [:], at: path, &issues)
        case (false, false): issues.invalid(path, "", "resource or service backend is required")
        }
    }

    private static func validateService(_ service: JSON, at path: FieldPath, _ issues: inout Issues) {
        let name = service[text: "name"]
        issues.requireName(path["service"]["name"], name, Names.label)
        let portName = service["port", "name"]?.string ?? ""
        let number = service["port", "number"]?.int ?? 0
        let port = path["service"]["port"]
        switch (portName.isEmpty, number == 0) {
        case (false, false): issues.invalid(path, "", "cannot set both port name & port number")
        case (false, true): issues.invalid(port["name"], .string(portName), Names.portName(portName))
        case (true, false): issues.invalid(port["number"], .int(number), Names.portNumber(number))
        case (true, true): issues.required(path, "port name or number is required")
        }
    }

    /// Checks a reference to an object in the same namespace.
    static func validateObjectReference(_ reference: JSON, at path: FieldPath, _ issues: inout Issues) {
        if let group = reference["apiGroup"]?.string {
            issues.invalid(path["apiGroup"], .string(group), Names.dnsSubdomain(group))
        }
        for field in ["kind", "name"] {
            issues.requireName(path[field], reference[text: field], Names.pathSegment)
        }
    }
}
