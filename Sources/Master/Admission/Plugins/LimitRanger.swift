// The admission plugin LimitRanger. It applies a namespace's default requests and limits to containers, and rejects
// pods and claims that violate a minimum, a maximum or the limit-to-request ratio.
import API
import Kinds
import Objects

struct LimitRanger: AdmissionPlugin {
    static let annotation = "kubernetes.io/limit-ranger"

    func admit(_ write: inout WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard write.isCore("pods"), write.operation == .create else { return }
        for range in reader.list(.limitRanges, namespace: write.attributes.namespace) {
            fill(&write.object, range["spec"]?[list: "limits"] ?? [])
        }
    }

    private func fill(_ pod: inout JSON, _ limits: [JSON]) {
        var defaults: [String: [JSONObject.Member]] = [:]
        for limit in limits where limit["type"] == "Container" {
            defaults["limits"] = limit["default"]?.sortedMembers ?? []
            defaults["requests"] = limit["defaultRequest"]?.sortedMembers ?? []
        }
        if defaults.values.allSatisfy(\.isEmpty) { return }
        var notes: [String] = []
        pod.modify("spec") { spec in
            for (list, shown) in [("containers", "container"), ("initContainers", "init container")] {
                spec.editElements(list) { container in
                    for (amounts, what) in [("requests", "request"), ("limits", "limit")] {
                        let set = (defaults[amounts] ?? []).filter { container["resources", amounts, $0.key] == nil }
                        for member in set { container["resources", amounts, member.key] = member.value }
                        if set.isEmpty { continue }
                        let names = set.map(\.key).joined(separator: ", ")
                        notes.append("\(names) \(what) for \(shown) \(container[text: "name"])")
                    }
                }
            }
        }
        if notes.isEmpty { return }
        pod["metadata", "annotations", Self.annotation] = .string(
            "LimitRanger plugin set: " + notes.joined(separator: "; "))
    }

    func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        let request = write.attributes
        guard request.group.isEmpty, write.operation != .delete else { return }
        let isPod =
            request.resource == "pods"
            && ((write.operation == .create && request.subresource.isEmpty) || request.subresource == "resize")
        let isClaim = request.resource == "persistentvolumeclaims" && request.subresource.isEmpty
        guard isPod || isClaim else { return }
        for range in reader.list(.limitRanges, namespace: request.namespace) {
            var problems: [String] = []
            for limit in range["spec"]?[list: "limits"] ?? [] {
                let found = isPod ? ofPod(write.object["spec"] ?? [:], limit) : ofClaim(write.object, limit)
                for problem in found where !problems.contains(problem) { problems.append(problem) }
            }
            if problems.isEmpty { continue }
            let text = problems.joined(separator: ", ")
            throw write.forbidden(problems.count > 1 ? "[\(text)]" : text)
        }
    }

    private func ofPod(_ spec: JSON, _ limit: JSON) -> [String] {
        switch limit["type"] {
        case "Container":
            return ["containers", "initContainers"].flatMap { spec[list: $0] }.flatMap { container in
                Demand(
                    type: "Container", requests: Self.amounts(container["resources", "requests"]),
                    limits: Self.amounts(container["resources", "limits"])
                ).problems(limit)
            }
        case "Pod":
            return Demand(
                type: "Pod", requests: PodResources.demand(spec, "requests", withOverhead: false).byName,
                limits: PodResources.demand(spec, "limits", withOverhead: false).byName
            ).problems(limit)
        default: return []
        }
    }

    private func ofClaim(_ claim: JSON, _ limit: JSON) -> [String] {
        guard limit["type"] == "PersistentVolumeClaim" else { return [] }
        let demand = Demand(
            type: "PersistentVolumeClaim", requests: Self.amounts(claim["spec", "resources", "requests"]), limits: [:])
        return (limit["min"]?.sortedMembers ?? []).compactMap(demand.minimum)
            + (limit["max"]?.sortedMembers ?? []).compactMap(demand.maximumRequest)
    }

    private static func amounts(_ tree: JSON?) -> [String: Quantity] {
        var amounts: [String: Quantity] = [:]
        for member in tree?.object ?? [:] { amounts[member.key] = Quantity(member.value) }
        return amounts
    }
}

/// The amounts that a pod, container or claim asks for, compared with the bounds of one limit.
private struct Demand {
    var type: String
    var requests: [String: Quantity]
    var limits: [String: Quantity]

    func problems(_ limit: JSON) -> [String] {
        (limit["min"]?.sortedMembers ?? []).compactMap(minimum)
            + (limit["max"]?.sortedMembers ?? []).compactMap(maximum)
            + (limit["maxLimitRequestRatio"]?.sortedMembers ?? []).compactMap(ratio)
    }

    func minimum(_ bound: JSONObject.Member) -> String? {
        guard let least = Quantity(bound.value) else { return nil }
        let text = "minimum \(bound.key) usage per \(type) is \(least.text)"
        guard let request = requests[bound.key] else { return "\(text).  No request is specified" }
        if request < least { return "\(text), but request is \(request.text)" }
        if let limit = limits[bound.key], limit < least { return "\(text), but limit is \(limit.text)" }
        return nil
    }

    func maximumRequest(_ bound: JSONObject.Member) -> String? {
        guard let most = Quantity(bound.value) else { return nil }
        let text = "maximum \(bound.key) usage per \(type) is \(most.text)"
        guard let request = requests[bound.key] else { return "\(text).  No request is specified" }
        return request > most ? "\(text), but request is \(request.text)" : nil
    }

    func maximum(_ bound: JSONObject.Member) -> String? {
        guard let most = Quantity(bound.value) else { return nil }
        let text = "maximum \(bound.key) usage per \(type) is \(most.text)"
        guard let limit = limits[bound.key] else { return "\(text).  No limit is specified" }
        if limit > most { return "\(text), but limit is \(limit.text)" }
        if let request = requests[bound.key], request > most { return "\(text), but request is \(request.text)" }
        return nil
    }

    func ratio(_ bound: JSONObject.Member) -> String? {
        guard let most = Quantity(bound.value) else { return nil }
        let text = "\(bound.key) max limit to request ratio per \(type) is \(most.text)"
        guard let request = requests[bound.key], !request.isZero else {
            return "\(text), but no request is specified or request is 0"
        }
        guard let limit = limits[bound.key], !limit.isZero else {
            return "\(text), but no limit is specified or limit is 0"
        }
        let found = limit.double / request.double
        return found > most.double ? "\(text), but provided ratio is \(LimitRangeKind.decimal(found))" : nil
    }
}
