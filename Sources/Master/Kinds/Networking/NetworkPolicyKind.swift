// Validation of NetworkPolicies. A controller compiles them, and the workers enforce them.
import API
import Objects

struct NetworkPolicyKind: StoredKind {
    init() {}
    var hasGeneration: Bool { true }

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        let path: FieldPath = "spec"
        Selectors.check(spec["podSelector"], at: path["podSelector"], &issues)
        for (list, side) in [("ingress", "from"), ("egress", "to")] {
            for (i, rule) in spec[list: list].enumerated() {
                let here = path[list][i]
                for (j, port) in rule[list: "ports"].enumerated() { self.port(port, at: here["ports"][j], &issues) }
                for (j, peer) in rule[list: side].enumerated() { self.peer(peer, at: here[side][j], &issues) }
            }
        }
        let types = spec[list: "policyTypes"]
        if types.count > 2 {
            return issues.invalid(path["policyTypes"], spec["policyTypes"], "may not specify more than two policyTypes")
        }
        for (i, type) in types.enumerated() { issues.oneOf(path["policyTypes"][i], type, ["Ingress", "Egress"]) }
    }

    private func port(_ port: JSON, at path: FieldPath, _ issues: inout Issues) {
        issues.oneOf(path["protocol"], port["protocol"], ["TCP", "UDP", "SCTP"])
        let end = port["endPort"]?.int
        switch port["port"] {
        case .int(let number):
            issues.invalid(path["port"], .int(number), Names.portNumber(number))
            guard let end else { return }
            if end < number {
                issues.invalid(path["endPort"], .int(number), "must be greater than or equal to `port`")
            }
            issues.invalid(path["endPort"], .int(end), Names.portNumber(end))
        case .string(let name):
            if let end {
                issues.invalid(path["endPort"], .int(end), "may not be specified when `port` is non-numeric")
            }
            issues.invalid(path["port"], .string(name), Names.portName(name))
        default:
            if let end {
                issues.invalid(path["endPort"], .int(end), "may not be specified when `port` is not specified")
            }
        }
    }

    private func peer(_ peer: JSON, at path: FieldPath, _ issues: inout Issues) {
        let given = ["podSelector", "namespaceSelector", "ipBlock"].filter(peer.has)
        for member in given where member != "ipBlock" { Selectors.check(peer[member], at: path[member], &issues) }
        if let block = peer["ipBlock"], !block.isNull { self.block(block, at: path["ipBlock"], &issues) }
        if given.isEmpty { issues.required(path, "must specify a peer") }
        if given.count > 1 && given.contains("ipBlock") {
            issues.forbidden(path, "may not specify both ipBlock and another peer")
        }
    }

    private func block(_ block: JSON, at path: FieldPath, _ issues: inout Issues) {
        let text = block[text: "cidr"]
        if text.isEmpty { return issues.required(path["cidr"]) }
        issues.invalid(path["cidr"], .string(text), AddressRules.rangeProblems(text))
        guard let range = CIDR(text) else { return }
        for (i, exception) in block[list: "except"].enumerated() {
            let text = exception.string ?? ""
            issues.invalid(path["except"][i], exception, AddressRules.rangeProblems(text))
            guard let part = CIDR(text) else { continue }
            if !range.contains(part) || part.prefix <= range.prefix {
                issues.invalid(path["except"][i], exception, "must be a strict subset of `cidr`")
            }
        }
    }
}
