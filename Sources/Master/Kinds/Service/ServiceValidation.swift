// Validation of Services, in Kubernetes' order. Cluster IPs and IP families are checked in `ServiceFamilies.swift`.
import API
import Objects

struct ServiceValidation {
    let service: JSON
    /// The stored Service of an update: its addresses may keep forms that are no longer accepted.
    let old: JSON?
    private var spec: JSON { service["spec"] ?? [:] }
    private var type: String { spec["type"]?.string ?? "" }
    private static let types = ["ClusterIP", "ExternalName", "LoadBalancer", "NodePort"]
    private static let sourceRangesAnnotation = "service.beta.kubernetes.io/load-balancer-source-ranges"

    func check(_ issues: inout Issues) {
        issues.addNewFaults(of: service, since: old, Self.validateTopologyAnnotations)
        if ServiceKind.needsClusterIP(service) && !ServiceKind.isHeadless(service)
            && (spec["ports"]?.elements ?? []).isEmpty
        {
            issues.required("spec.ports")
        }
        validateTypeSpecificFields(&issues)
        validatePorts(&issues)
        Metadata.labels(spec["selector"], at: "spec.selector", &issues)
        validateSessionAffinity(&issues)
        validateExternalIPs(&issues)
        issues.oneOf("spec.type", spec["type"], Self.types)
        validateNodePorts(&issues)
        validateSourceRanges(&issues)
        validateLoadBalancerFields(&issues)
        validateTrafficPolicies(&issues)
    }

    func checkUpdate(_ issues: inout Issues) {
        if let old {
            if type == "LoadBalancer" && old["spec", "type"] == spec["type"]
                && old["spec", "loadBalancerClass"] != spec["loadBalancerClass"]
            {
                issues.invalid("spec.loadBalancerClass", spec["loadBalancerClass"], "may not change once set")
            }
            if ServiceKind.needsHealthCheckNodePort(old) && ServiceKind.needsHealthCheckNodePort(service)
                && old["spec", "healthCheckNodePort"] != spec["healthCheckNodePort"]
            {
                issues.forbidden("spec.healthCheckNodePort", "field is immutable")
            }
        }
        check(&issues)
    }

    private static func validateTopologyAnnotations(of service: JSON, _ issues: inout Issues) {
        let modeKey: String = "service.kubernetes.io/topology-mode"
        let hintsKey: String = "service.kubernetes.io/topology-aware-hints"
        guard let mode = service.annotations[modeKey], let hints = service.annotations[hintsKey], mode != hints else {
            return
        }
        let path: FieldPath = FieldPath("metadata.annotations").key(modeKey)
        issues.invalid(path, .string(mode), "must match annotations[\(hintsKey)] when both are specified")
    }

    private func validateTypeSpecificFields(_ issues: inout Issues) {
        switch type {
        case "LoadBalancer", "NodePort":
            if ServiceKind.isHeadless(service) {
                issues.invalid("spec.clusterIPs[0]", "None", "may not be set to 'None' for \(type) services")
            }
        case "ExternalName":
            for field in ["clusterIPs", "ipFamilies"] where !(spec[field]?.elements ?? []).isEmpty {
                issues.forbidden(FieldPath("spec.\(field)"), "may not be set for ExternalName services")
            }
            if spec["ipFamilyPolicy"]?.string != nil {
                issues.forbidden("spec.ipFamilyPolicy", "may not be set for ExternalName services")
            }
            let name = spec["externalName"]?.string ?? ""
            let text = name.hasSuffix(".") ? String(name.dropLast()) : name
            issues.requireName("spec.externalName", text, Names.dnsSubdomain)
        default: break
        }
    }

    private func validatePorts(_ issues: inout Issues) {
        let ports = spec["ports"]?.elements ?? []
        var names = Set<String>()
        for (i, port) in ports.enumerated() {
            validatePort(port, isOnlyPort: ports.count == 1, at: FieldPath("spec.ports")[i], names: &names, &issues)
        }
    }

    private func validatePort(
        _ port: JSON, isOnlyPort: Bool, at path: FieldPath, names: inout Set<String>, _ issues: inout Issues
    ) {
        let name = port["name"]?.string ?? ""
        if name.isEmpty {
            if !isOnlyPort { issues.required(path["name"]) }
        } else {
            let problems = Names.label(name)
            issues.invalid(path["name"], .string(name), problems)
            if problems.isEmpty && !names.insert(name).inserted { issues.duplicate(path["name"], .string(name)) }
        }
        issues.port(path["port"], port["port"])
        issues.requireOneOf(port, "protocol", ["SCTP", "TCP", "UDP"], at: path)
        HandlerValidation.validatePortNumberOrName(port["targetPort"] ?? port["port"], at: path["targetPort"], &issues)
        if let appProtocol = port["appProtocol"]?.string {
            issues.invalid(path["appProtocol"], .string(appProtocol), Names.qualifiedName(appProtocol))
        }
    }

    /// Checks the use and uniqueness of node ports, and that no two ports have the same number and protocol.
    private func validateNodePorts(_ issues: inout Issues) {
        let ports = (spec["ports"]?.elements ?? []).enumerated().map { (path: FieldPath("spec.ports")[$0], port: $1) }
        for (path, port) in ports where type == "ClusterIP" && (port["nodePort"]?.int ?? 0) != 0 {
            issues.forbidden(path["nodePort"], "may not be used when `type` is 'ClusterIP'")
        }
        var seenNodePorts = Set<String>()
        for (path, port) in ports {
            guard let nodePort = port["nodePort"]?.int, nodePort != 0 else { continue }
            if !seenNodePorts.insert("\(nodePort)/\(port["protocol"]?.string ?? "")").inserted {
                issues.duplicate(path["nodePort"], .int(nodePort))
            }
        }
        var seenPorts = Set<String>()
        for (path, port) in ports {
            let portProtocol = port["protocol"]?.string ?? ""
            if !seenPorts.insert("\(port["port"]?.int ?? 0)/\(portProtocol)").inserted {
                // Kubernetes prints a Go struct in which only the protocol and the port are set.
                let printedPort: JSON = [
                    "Name": "", "Protocol": .string(portProtocol), "AppProtocol": nil, "Port": port["port"] ?? 0,
                    "TargetPort": 0, "NodePort": 0
                ]
                issues.duplicate(path, printedPort)
            }
        }
    }

    private func validateSessionAffinity(_ issues: inout Issues) {
        let affinity = spec["sessionAffinity"]?.string ?? ""
        issues.requireOneOf(spec, "sessionAffinity", ["ClientIP", "None"], at: "spec")
        if affinity == "ClientIP" {
            let seconds = spec["sessionAffinityConfig", "clientIP", "timeoutSeconds"]?.int ?? 0
            if seconds <= 0 || seconds > 86400 {
                issues.invalid(
                    "spec.sessionAffinityConfig.clientIP.timeoutSeconds", .int(seconds),
                    "must be greater than 0 and less than 86400")
            }
        } else if affinity == "None", let config = spec["sessionAffinityConfig"], !config.isNull {
            issues.forbidden("spec.sessionAffinityConfig", "must not be set when session affinity is None")
        }
    }

    /// Checks `externalIPs`. Loopback and link-local addresses are rejected, because workers redirect all traffic for
    /// these addresses to the Service.
    private func validateExternalIPs(_ issues: inout Issues) {
        let oldAddresses = old?["spec", "externalIPs"]?.elements ?? []
        for (i, address) in (spec["externalIPs"]?.elements ?? []).enumerated() {
            let path = FieldPath("spec.externalIPs")[i]
            let text = address.string ?? ""
            let problems = oldAddresses.contains(address) ? [] : AddressRules.problems(text)
            issues.invalid(path, address, problems)
            if problems.isEmpty { AddressRules.validateDestination(text, at: path, &issues) }
        }
    }

    private func validateLoadBalancerFields(_ issues: inout Issues) {
        if spec["allocateLoadBalancerNodePorts"]?.bool != nil && type != "LoadBalancer" {
            issues.forbidden("spec.allocateLoadBalancerNodePorts", "may only be used when `type` is 'LoadBalancer'")
        }
        guard let name = spec["loadBalancerClass"]?.string else { return }
        if type == "LoadBalancer" {
            issues.invalid("spec.loadBalancerClass", .string(name), Names.qualifiedName(name))
        } else {
            issues.forbidden("spec.loadBalancerClass", "may only be used when `type` is 'LoadBalancer'")
        }
    }

    private func validateTrafficPolicies(_ issues: inout Issues) {
        let isExternal = ServiceKind.isExternallyAccessible(service)
        if let policy = spec["externalTrafficPolicy"]?.string, !policy.isEmpty {
            if !isExternal {
                issues.invalid(
                    "spec.externalTrafficPolicy", .string(policy), "may only be set for externally-accessible services")
            } else {
                issues.oneOf("spec.externalTrafficPolicy", .string(policy), ["Cluster", "Local"])
            }
        } else if isExternal {
            issues.required("spec.externalTrafficPolicy", "")
        }
        if let healthCheckPort = spec["healthCheckNodePort"]?.int, healthCheckPort != 0,
            !ServiceKind.needsHealthCheckNodePort(service)
        {
            let detail = "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'"
            issues.invalid("spec.healthCheckNodePort", .int(healthCheckPort), detail)
        }
        issues.oneOf("spec.internalTrafficPolicy", spec["internalTrafficPolicy"], ["Cluster", "Local"])
        issues.oneOf(
            "spec.trafficDistribution", spec["trafficDistribution"], ["PreferClose", "PreferSameZone", "PreferSameNode"]
        )
    }

    /// Checks the source ranges, which may have spaces around them. As in upstream, the field path begins with a
    /// capital letter.
    private func validateSourceRanges(_ issues: inout Issues) {
        let ranges = (spec["loadBalancerSourceRanges"]?.elements ?? []).map { ($0.string ?? "").trimmedSpace }
        let oldRanges = (old?["spec", "loadBalancerSourceRanges"]?.elements ?? []).map {
            ($0.string ?? "").trimmedSpace
        }
        let isWrongType = type != "LoadBalancer"
        if !ranges.isEmpty {
            let path: FieldPath = "spec.LoadBalancerSourceRanges"
            if isWrongType { issues.forbidden(path, "may only be used when `type` is 'LoadBalancer'") }
            for (i, range) in ranges.enumerated() where !oldRanges.contains(range) {
                issues.invalid(path[i], .string(range), AddressRules.rangeProblems(range))
            }
        } else if let list = service.annotations[Self.sourceRangesAnnotation] {
            let path = FieldPath("metadata.annotations").key(Self.sourceRangesAnnotation)
            if isWrongType { issues.forbidden(path, "may only be used when `type` is 'LoadBalancer'") }
            guard old?.annotations[Self.sourceRangesAnnotation] != list, !list.trimmedSpace.isEmpty else { return }
            for range in list.split(separator: ",", omittingEmptySubsequences: false).map({ String($0).trimmedSpace }) {
                issues.invalid(path, .string(range), AddressRules.rangeProblems(range))
            }
        }
    }
}

/// The status, which load balancers write.
extension ServiceValidation {
    func validateStatus(_ issues: inout Issues) {
        let path: FieldPath = "status.loadBalancer.ingress"
        let entries = service["status", "loadBalancer", "ingress"]?.elements ?? []
        if type != "LoadBalancer" {
            if !entries.isEmpty { issues.forbidden(path, "may only be used when `spec.type` is 'LoadBalancer'") }
            return
        }
        let oldAddresses = (old?["status", "loadBalancer", "ingress"]?.elements ?? []).compactMap { $0["ip"]?.string }
        for (i, entry) in entries.enumerated() {
            let address = entry["ip"]?.string ?? ""
            if !address.isEmpty && !oldAddresses.contains(address) {
                issues.invalid(path[i]["ip"], .string(address), AddressRules.problems(address))
            }
            validateIPMode(entry["ipMode"], hasAddress: !address.isEmpty, at: path[i]["ipMode"], &issues)
            let host = entry["hostname"]?.string ?? ""
            if host.isEmpty { continue }
            issues.invalid(path[i]["hostname"], .string(host), Names.dnsSubdomain(host))
            if Names.isAddress(host) {
                issues.invalid(path[i]["hostname"], .string(host), "must be a DNS name, not an IP address")
            }
        }
    }

    private func validateIPMode(_ mode: JSON?, hasAddress: Bool, at path: FieldPath, _ issues: inout Issues) {
        if hasAddress && mode?.string == nil {
            issues.required(path, "must be specified when `ip` is set")
        } else if !hasAddress && mode?.string != nil {
            issues.forbidden(path, "may not be specified when `ip` is not set")
        } else {
            issues.oneOf(path, mode, ["Proxy", "VIP"])
        }
    }
}
