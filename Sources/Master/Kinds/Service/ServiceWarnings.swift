// Warnings about members of a Service that have no effect now or in future, worded as in Kubernetes. No I/O.
import API

struct ServiceWarnings {
    let service: JSON
    private var spec: JSON { service["spec"] ?? [:] }
    private var isExternalName: Bool { spec["type"] == "ExternalName" }
    private var isHeadless: Bool { spec["type"] == "ClusterIP" && ServiceKind.isHeadless(service) }
    private var externalAddresses: [String] { texts("externalIPs") }

    private func texts(_ member: String) -> [String] { spec[member]?.elements.compactMap(\.string) ?? [] }
    private func text(_ member: String) -> String { spec[member]?.string ?? "" }

    var list: [String] {
        var list: [String] = []
        let oldHints = "service.kubernetes.io/topology-aware-hints"
        if service.annotations[oldHints] != nil {
            list.append("annotation \(oldHints) is deprecated, please use service.kubernetes.io/topology-mode instead")
        }
        if isHeadless { list += headless } else { list += addresses("clusterIPs") }
        list += addresses("externalIPs")
        if !externalAddresses.isEmpty && !isHeadless && !isExternalName {
            list.append("spec.externalIPs is deprecated and may no longer be implemented in some clusters")
        }
        list += AddressRules.warnings(text("loadBalancerIP"), at: "spec.loadBalancerIP")
        for (i, range) in texts("loadBalancerSourceRanges").enumerated() {
            list += AddressRules.rangeWarnings(range, at: FieldPath("spec.loadBalancerSourceRanges")[i])
        }
        if isExternalName && !externalAddresses.isEmpty {
            list.append("spec.externalIPs is ignored when spec.type is \"ExternalName\"")
        }
        if !isExternalName && !text("externalName").isEmpty {
            list.append("spec.externalName is ignored when spec.type is not \"ExternalName\"")
        }
        if text("trafficDistribution") == "PreferClose" {
            list.append("spec.trafficDistribution: \"PreferClose\" is deprecated; use \"PreferSameZone\"")
        }
        return list
    }

    private var headless: [String] {
        let ignored = [
            (!text("loadBalancerIP").isEmpty, "spec.loadBalancerIP"), (!externalAddresses.isEmpty, "spec.externalIPs"),
            (text("sessionAffinity") != "None", "spec.SessionAffinity")
        ]
        return ignored.filter(\.0).map { "\($0.1) is ignored for headless services" }
    }

    private func addresses(_ member: String) -> [String] {
        texts(member).enumerated().flatMap { AddressRules.warnings($1, at: FieldPath("spec.\(member)")[$0]) }
    }
}
