// Validation of EndpointSlices: addresses of one IP family, with their nodes, zones and traffic hints.
import API
import Objects

struct EndpointSliceKind: StoredKind {
    var hasGeneration: Bool { true }
    private static let endpointsMax = 1000, portsMax = 20000, addressesMax = 100, hintsMax = 8
    private static let builtInControllers: Set<String> = [
        "endpointslice-controller.k8s.io", "endpointslicemirroring-controller.k8s.io"
    ]

    func prepareNewObject(_ write: inout WriteRequest) { dropDeprecatedTopology(&write.object) }

    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        if write.object["endpoints"] == old["endpoints"] { return }
        // As in Kubernetes, the generation rises even if the only change is then dropped.
        write.object["metadata", "generation"] = .int(old.nextGeneration)
        dropDeprecatedTopology(&write.object)
    }

    /// Removes `deprecatedTopology`: this version has fields of its own for node and zone.
    private func dropDeprecatedTopology(_ slice: inout JSON) {
        guard slice[list: "endpoints"].contains(where: { $0["deprecatedTopology"] != nil }) else { return }
        let endpoints = slice[list: "endpoints"].map { endpoint in
            var endpoint = endpoint
            endpoint["deprecatedTopology"] = nil
            return endpoint
        }
        slice["endpoints"] = .array(endpoints)
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        validateAddressTypeAndPorts(object, &issues)
        validateEndpoints(object, &issues)
    }

    private func validateAddressTypeAndPorts(_ object: JSON, _ issues: inout Issues) {
        issues.requireOneOf(object, "addressType", ["FQDN", "IPv4", "IPv6"], at: .root)
        validatePorts(object[list: "ports"], &issues)
    }

    private func validateEndpoints(_ object: JSON, _ issues: inout Issues) {
        let endpoints = object[list: "endpoints"]
        if endpoints.count > Self.endpointsMax {
            return issues.tooMany("endpoints", count: endpoints.count, max: Self.endpointsMax)
        }
        for (i, endpoint) in endpoints.enumerated() {
            validateEndpoint(endpoint, object[text: "addressType"], at: FieldPath("endpoints")[i], &issues)
        }
    }

    private func validateEndpoint(_ endpoint: JSON, _ type: String, at path: FieldPath, _ issues: inout Issues) {
        let addresses = endpoint[list: "addresses"]
        if addresses.isEmpty { issues.required(path["addresses"], "must contain at least 1 address") }
        if addresses.count > Self.addressesMax {
            issues.tooMany(path["addresses"], count: addresses.count, max: Self.addressesMax)
        }
        for (i, address) in addresses.enumerated() {
            validateAddress(address.string ?? "", type, at: path["addresses"], i, &issues)
        }
        if let name = endpoint["nodeName"]?.string {
            // `invalid` adds one error per problem in the list, so none for a valid value.
            issues.invalid(path["nodeName"], .string(name), Names.dnsSubdomain(name))
        }
        if let name = endpoint["hostname"]?.string {
            issues.invalid(path["hostname"], .string(name), Names.label(name))
        }
        validateHints(endpoint["hints"], "forZones", Names.labelValue, at: path["hints"], &issues)
        validateHints(endpoint["hints"], "forNodes", Names.dnsSubdomain, at: path["hints"], &issues)
    }

    /// Checks the address at index `i` of the list at `path`. `type` is the slice's `addressType`.
    private func validateAddress(_ text: String, _ type: String, at path: FieldPath, _ i: Int, _ issues: inout Issues) {
        guard type == "IPv4" || type == "IPv6" else {
            if type == "FQDN" { validateFQDN(text, at: path[i], &issues) }
            return
        }
        var problems = AddressRules.problems(text)
        if problems.isEmpty, type == "IPv6", let address = IPAddress(text), address.description != text {
            problems = ["must be in canonical form (\(Go.quote(address.description)))"]
        }
        issues.invalid(path[i], .string(text), problems)
        guard problems.isEmpty else { return }
        let isExpectedFamily = type == "IPv4" ? Names.isIPv4(text) : Names.isIPv6(text)
        if !isExpectedFamily { issues.invalid(path, .string(text), "must be an \(type) address") }
        AddressRules.validateDestination(text, at: path[i], &issues)
    }

    /// Checks an FQDN address: it needs at least two labels and may end with a dot.
    private func validateFQDN(_ text: String, at path: FieldPath, _ issues: inout Issues) {
        if text.isEmpty { return issues.required(path) }
        let name = text.hasSuffix(".") ? String(text.dropLast()) : text
        let problems = Names.dnsSubdomain(name)
        if !problems.isEmpty { return issues.invalid(path, .string(name), problems.joined(separator: ",")) }
        let labels = name.split(separator: ".").map(String.init)
        if labels.count < 2 {
            let detail = "should be a domain with at least two segments separated by dots"
            return issues.invalid(path, .string(name), detail)
        }
        guard let invalidLabel = labels.first(where: { !Names.label($0).isEmpty }) else { return }
        issues.invalid(path, .string(invalidLabel), Names.label(invalidLabel).joined(separator: ","))
    }

    /// Checks the field `list` of `hints`. `rule` returns the problems of an entry's name.
    private func validateHints(
        _ hints: JSON?, _ list: String, _ rule: (String) -> [String], at path: FieldPath, _ issues: inout Issues
    ) {
        let entries = hints?[list: list] ?? []
        if entries.count > Self.hintsMax {
            return issues.tooMany(path[list], count: entries.count, max: Self.hintsMax)
        }
        var names = Set<String>()
        for (i, entry) in entries.enumerated() {
            let name = entry[text: "name"]
            let namePath = path[list][i]["name"]
            if !names.insert(name).inserted { issues.duplicate(namePath, .string(name)) }
            issues.invalid(namePath, .string(name), rule(name))
        }
    }

    private func validatePorts(_ ports: [JSON], _ issues: inout Issues) {
        if ports.count > Self.portsMax { return issues.tooMany("ports", count: ports.count, max: Self.portsMax) }
        var names = Set<String>()
        for (i, port) in ports.enumerated() {
            let path = FieldPath("ports")[i]
            let name = port[text: "name"]
            if !name.isEmpty { issues.invalid(path["name"], .string(name), Names.label(name)) }
            if !names.insert(name).inserted { issues.duplicate(path["name"], .string(name)) }
            if port.has("protocol") {
                issues.oneOf(path["protocol"], port["protocol"], ["SCTP", "TCP", "UDP"])
            } else {
                issues.required(path["protocol"])
            }
            EndpointPorts.validateAppProtocol(port, at: path, &issues)
        }
    }

    func warnings(_ write: WriteRequest) -> [String] {
        var warnings: [String] = []
        if write.old == nil && write.object["addressType"] == "FQDN" {
            warnings.append("spec.addressType: FQDN endpoints are deprecated")
        }
        let manager = write.object.labels["endpointslice.kubernetes.io/managed-by"] ?? ""
        if Self.builtInControllers.contains(manager) { return warnings }
        for (i, endpoint) in write.object[list: "endpoints"].enumerated() {
            for (j, address) in endpoint[list: "addresses"].enumerated() {
                warnings += AddressRules.warnings(address.string ?? "", at: FieldPath("endpoints")[i]["addresses"][j])
            }
        }
        return warnings
    }

    /// A change of labels raises the generation too, because they say which Service the slice belongs to.
    func changesGeneration(_ new: JSON, _ old: JSON) -> Bool {
        let members = ["addressType", "endpoints", "ports"]
        return members.contains { new[$0] != old[$0] } || new.labels != old.labels
    }

    /// Unchanged endpoints are not validated again, because older rules may have accepted them.
    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        validateAddressTypeAndPorts(new, &issues)
        if new["endpoints"] != old["endpoints"] { validateEndpoints(new, &issues) }
        issues.immutable("addressType", new["addressType"], old["addressType"])
    }
}
