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
            applyDefaults(&write.object, range["spec"]?[list: "limits"] ?? [])
        }
    }

    private func applyDefaults(_ pod: inout JSON, _ limits: [JSON]) {
        var defaults: [String: [JSONObject.Member]] = [:]
        for limit in limits where limit["type"] == "Container" {
            defaults["limits"] = limit["default"]?.sortedMembers ?? []
            defaults["requests"] = limit["defaultRequest"]?.sortedMembers ?? []
        }
        if defaults.values.allSatisfy(\.isEmpty) { return }
        var notes: [String] = []
        pod.modify("spec") { spec in
            for (list, containerKind) in [("containers", "container"), ("initContainers", "init container")] {
                spec.editElements(list) { container in
                    for (amounts, amountKind) in [("requests", "request"), ("limits", "limit")] {
                        let unset = (defaults[amounts] ?? []).filter { container["resources", amounts, $0.key] == nil }
                        for member in unset { container["resources", amounts, member.key] = member.value }
                        if unset.isEmpty { continue }
                        let names = unset.map(\.key).joined(separator: ", ")
                        notes.append("\(names) \(amountKind) for \(containerKind) \(container[text: "name"])")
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
        // An object that is being deleted must be able to lose its finalizers, whatever limits came later.
        guard isPod || isClaim, write.old?.isBeingDeleted != true else { return }
        for range in reader.list(.limitRanges, namespace: request.namespace) {
            var problems: [String] = []
            for limit in range["spec"]?[list: "limits"] ?? [] {
                let limitProblems =
                    isPod ? podProblems(write.object["spec"] ?? [:], limit) : claimProblems(write.object, limit)
                for problem in limitProblems where !problems.contains(problem) { problems.append(problem) }
            }
            if problems.isEmpty { continue }
            let text = problems.joined(separator: ", ")
            throw write.forbidden(problems.count > 1 ? "[\(text)]" : text)
        }
    }

    private func podProblems(_ spec: JSON, _ limit: JSON) -> [String] {
        switch limit["type"] {
        case "Container":
            return ["containers", "initContainers"].flatMap { spec[list: $0] }.flatMap { container in
                ResourceUsage(
                    type: "Container", requests: Self.amounts(container["resources", "requests"]),
                    limits: Self.amounts(container["resources", "limits"])
                ).problems(limit)
            }
        case "Pod":
            return ResourceUsage(
                type: "Pod", requests: PodResources.effectiveAmounts(spec, "requests", withOverhead: false).byName,
                limits: PodResources.effectiveAmounts(spec, "limits", withOverhead: false).byName
            ).problems(limit)
        default: return []
        }
    }

    private func claimProblems(_ claim: JSON, _ limit: JSON) -> [String] {
        guard limit["type"] == "PersistentVolumeClaim" else { return [] }
        let usage = ResourceUsage(
            type: "PersistentVolumeClaim", requests: Self.amounts(claim["spec", "resources", "requests"]), limits: [:])
        return (limit["min"]?.sortedMembers ?? []).compactMap(usage.minimumProblem)
            + (limit["max"]?.sortedMembers ?? []).compactMap(usage.maximumRequestProblem)
    }

    private static func amounts(_ json: JSON?) -> [String: Quantity] {
        var amounts: [String: Quantity] = [:]
        for member in json?.object ?? [:] { amounts[member.key] = Quantity(member.value) }
        return amounts
    }
}

/// The amounts that a pod, container or claim asks for, compared with the bounds of one limit.
private struct ResourceUsage {
    var type: String
    var requests: [String: Quantity]
    var limits: [String: Quantity]

    func problems(_ limit: JSON) -> [String] {
        (limit["min"]?.sortedMembers ?? []).compactMap(minimumProblem)
            + (limit["max"]?.sortedMembers ?? []).compactMap(maximumProblem)
            + (limit["maxLimitRequestRatio"]?.sortedMembers ?? []).compactMap(ratioProblem)
    }

    /// The violation of one bound, if any. `bound` is a resource name with its quantity.
    func minimumProblem(_ bound: JSONObject.Member) -> String? {
        guard let minimum = Quantity(bound.value) else { return nil }
        let text = "minimum \(bound.key) usage per \(type) is \(minimum.text)"
        guard let request = requests[bound.key] else { return "\(text).  No request is specified" }
        if request < minimum { return "\(text), but request is \(request.text)" }
        if let limit = limits[bound.key], limit < minimum { return "\(text), but limit is \(limit.text)" }
        return nil
    }

    /// The check of a maximum for claims, which compares the request. `maximumProblem` also requires a limit.
    func maximumRequestProblem(_ bound: JSONObject.Member) -> String? {
        guard let maximum = Quantity(bound.value) else { return nil }
        let text = "maximum \(bound.key) usage per \(type) is \(maximum.text)"
        guard let request = requests[bound.key] else { return "\(text).  No request is specified" }
        return request > maximum ? "\(text), but request is \(request.text)" : nil
    }

    func maximumProblem(_ bound: JSONObject.Member) -> String? {
        guard let maximum = Quantity(bound.value) else { return nil }
        let text = "maximum \(bound.key) usage per \(type) is \(maximum.text)"
        guard let limit = limits[bound.key] else { return "\(text).  No limit is specified" }
        if limit > maximum { return "\(text), but limit is \(limit.text)" }
        if let request = requests[bound.key], request > maximum { return "\(text), but request is \(request.text)" }
        return nil
    }

    func ratioProblem(_ bound: JSONObject.Member) -> String? {
        guard let maximum = Quantity(bound.value) else { return nil }
        let text = "\(bound.key) max limit to request ratio per \(type) is \(maximum.text)"
        guard let request = requests[bound.key], !request.isZero else {
            return "\(text), but no request is specified or request is 0"
        }
        guard let limit = limits[bound.key], !limit.isZero else {
            return "\(text), but no limit is specified or limit is 0"
        }
        let ratio = limit.double / request.double
        return ratio > maximum.double ? "\(text), but provided ratio is \(LimitRangeKind.decimal(ratio))" : nil
    }
}
