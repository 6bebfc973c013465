// Validation of NetworkPolicies. A controller compiles them, and the workers enforce them.
import API
import Objects

struct NetworkPolicyKind: StoredKind {
    var hasGeneration: Bool { true }

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        let path: FieldPath = "spec"
        Selectors.check(spec["podSelector"], at: path["podSelector"], &issues)
        for (list, peersField) in [("ingress", "from"), ("egress", "to")] {
            for (i, rule) in spec[list: list].enumerated() {
                let rulePath = path[list][i]
                for (j, port) in rule[list: "ports"].enumerated() {
                    validatePort(port, at: rulePath["ports"][j], &issues)
                }
                for (j, peer) in rule[list: peersField].enumerated() {
                    validatePeer(peer, at: rulePath[peersField][j], &issues)
                }
            }
        }
        let types = spec[list: "policyTypes"]
        if types.count > 2 {
            return issues.invalid(path["policyTypes"], spec["policyTypes"], "may not specify more than two policyTypes")
        }
        for (i, type) in types.enumerated() { issues.oneOf(path["policyTypes"][i], type, ["Ingress", "Egress"]) }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        issues.addNewFaults(of: new, since: old, check)
    }

    func warnings(_ write: WriteRequest) -> [String] {
        var warnings: [String] = []
        for (list, peersField) in [("ingress", "from"), ("egress", "to")] {
            for (i, rule) in (write.object["spec", list]?.elements ?? []).enumerated() {
                for (j, peer) in rule[list: peersField].enumerated() {
                    guard let block = peer["ipBlock"] else { continue }
                    let path: FieldPath = FieldPath("spec")[list][i][peersField][j]["ipBlock"]
                    warnings += AddressRules.rangeWarnings(block[text: "cidr"], at: path["cidr"])
                    for (k, exception) in block[list: "except"].enumerated() {
                        warnings += AddressRules.rangeWarnings(exception.string ?? "", at: path["except"][k])
                    }
                }
            }
        }
        return warnings
    }

    private func validatePort(_ port: JSON, at path: FieldPath, _ issues: inout Issues) {
        issues.oneOf(path["protocol"], port["protocol"], ["TCP", "UDP", "SCTP"])
        let endPort = port["endPort"]?.int
        switch port["port"] {
        case .int(let number):
            // `invalid` adds one error per problem in the list, so none for a valid value.
            issues.invalid(path["port"], .int(number), Names.portNumber(number))
            guard let endPort else { return }
            // As in Kubernetes, this error shows the value of `port`.
            if endPort < number {
                issues.invalid(path["endPort"], .int(number), "must be greater than or equal to `port`")
            }
            issues.invalid(path["endPort"], .int(endPort), Names.portNumber(endPort))
        case .string(let name):
            if let endPort {
                issues.invalid(path["endPort"], .int(endPort), "may not be specified when `port` is non-numeric")
            }
            issues.invalid(path["port"], .string(name), Names.portName(name))
        default:
            if let endPort {
                issues.invalid(path["endPort"], .int(endPort), "may not be specified when `port` is not specified")
            }
        }
    }

    private func validatePeer(_ peer: JSON, at path: FieldPath, _ issues: inout Issues) {
        let setFields = ["podSelector", "namespaceSelector", "ipBlock"].filter(peer.has)
        for field in setFields where field != "ipBlock" { Selectors.check(peer[field], at: path[field], &issues) }
        if let block = peer["ipBlock"], !block.isNull { validateIPBlock(block, at: path["ipBlock"], &issues) }
        if setFields.isEmpty { issues.required(path, "must specify a peer") }
        if setFields.count > 1 && setFields.contains("ipBlock") {
            issues.forbidden(path, "may not specify both ipBlock and another peer")
        }
    }

    private func validateIPBlock(_ block: JSON, at path: FieldPath, _ issues: inout Issues) {
        let text = block[text: "cidr"]
        if text.isEmpty { return issues.required(path["cidr"]) }
        issues.invalid(path["cidr"], .string(text), AddressRules.rangeProblems(text))
        guard let range = CIDR(text) else { return }
        for (i, exception) in block[list: "except"].enumerated() {
            let text = exception.string ?? ""
            issues.invalid(path["except"][i], exception, AddressRules.rangeProblems(text))
            guard let exceptedRange = CIDR(text) else { continue }
            if !range.contains(exceptedRange) || exceptedRange.prefix <= range.prefix {
                issues.invalid(path["except"][i], exception, "must be a strict subset of `cidr`")
            }
        }
    }
}
