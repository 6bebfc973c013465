// Warnings about fields of a Service that have no effect now or in future, worded as in Kubernetes. No I/O.
import API

struct ServiceWarnings {
    let service: JSON
    private var spec: JSON { service["spec"] ?? [:] }
    private var isExternalName: Bool { spec["type"] == "ExternalName" }
    private var isHeadless: Bool { spec["type"] == "ClusterIP" && ServiceKind.isHeadless(service) }
    private var externalAddresses: [String] { strings("externalIPs") }

    private func strings(_ field: String) -> [String] { spec[field]?.elements.compactMap(\.string) ?? [] }
    private func text(_ field: String) -> String { spec[field]?.string ?? "" }

    /// All warnings for the Service.
    var list: [String] {
        var list: [String] = []
        let legacyHints = "service.kubernetes.io/topology-aware-hints"
        if service.annotations[legacyHints] != nil {
            list.append(
                "annotation \(legacyHints) is deprecated, please use service.kubernetes.io/topology-mode instead")
        }
        if isHeadless { list += headlessWarnings } else { list += addressWarnings("clusterIPs") }
        list += addressWarnings("externalIPs")
        if !externalAddresses.isEmpty && !isHeadless && !isExternalName {
            list.append("spec.externalIPs is deprecated and may no longer be implemented in some clusters")
        }
        list += AddressRules.warnings(text("loadBalancerIP"), at: "spec.loadBalancerIP")
        for (i, range) in strings("loadBalancerSourceRanges").enumerated() {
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

    private var headlessWarnings: [String] {
        let ignored: [(isSet: Bool, field: String)] = [
            (!text("loadBalancerIP").isEmpty, "spec.loadBalancerIP"), (!externalAddresses.isEmpty, "spec.externalIPs"),
            (text("sessionAffinity") != "None", "spec.SessionAffinity")
        ]
        return ignored.filter(\.isSet).map { "\($0.field) is ignored for headless services" }
    }

    private func addressWarnings(_ field: String) -> [String] {
        strings(field).enumerated().flatMap { AddressRules.warnings($1, at: FieldPath("spec.\(field)")[$0]) }
    }
}
