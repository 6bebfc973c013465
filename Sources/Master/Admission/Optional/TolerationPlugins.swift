// Two admission plugins that are off by default and add tolerations: ExtendedResourceToleration and
// PodTolerationRestriction.
import API
import Kinds
import Objects

/// Lets a pod tolerate the taint that is named like an extended resource which it requests. Nodes with GPUs can then be
/// tainted against all other pods.
struct ExtendedResourceToleration: AdmissionPlugin {
    func admit(_ write: inout WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard write.isCore("pods"), write.operation != .delete, let spec = write.object["spec"] else { return }
        let containers: [JSON] = spec[list: "containers"] + spec[list: "initContainers"]
        let names = Set(containers.flatMap { $0["resources", "requests"]?.object?.keys ?? [] })
        let present = Set(spec[list: "tolerations"].map(Toleration.init))
        let added: [JSON] = names.filter(ResourceValidation.isExtended).sorted().map(Self.toleration)
            .filter { !present.contains(Toleration($0)) }
        if !added.isEmpty { write.object["spec", "tolerations"] = .array(spec[list: "tolerations"] + added) }
    }

    static func toleration(of key: String) -> JSON {
        ["key": .string(key), "operator": "Exists", "effect": "NoSchedule"]
    }
}

/// Gives pods the tolerations that an annotation of their namespace lists, and refuses those outside a second list.
struct PodTolerationRestriction: AdmissionPlugin {
    private static let defaultsAnnotation: String = "scheduler.alpha.kubernetes.io/defaultTolerations"
    private static let allowedAnnotation: String = "scheduler.alpha.kubernetes.io/tolerationsWhitelist"
    /// Merging compares each toleration with each other one. A pod with more is refused.
    private static let tolerationsMax: Int = 1000

    func admit(_ write: inout WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard write.isCore("pods"), write.operation != .delete else { return }
        var added: [JSON] = write.operation == .create ? try listed(in: Self.defaultsAnnotation, write, reader) : []
        if QualityOfService.of(pod: write.object) != .bestEffort {
            added.append(ExtendedResourceToleration.toleration(of: "node.kubernetes.io/memory-pressure"))
        }
        let all: [JSON] = (write.object["spec", "tolerations"]?.elements ?? []) + added
        guard all.count <= Self.tolerationsMax else {
            throw write.forbidden("PodTolerationRestriction allows at most \(Self.tolerationsMax) tolerations")
        }
        guard !added.isEmpty else { return }
        var merged: [JSON] = []
        for (index, toleration) in all.enumerated() {
            let isRedundant: Bool =
                merged.contains { Self.covers($0, toleration) }
                || all[index...].contains { $0 != toleration && Self.covers($0, toleration) }
            if !isRedundant { merged.append(toleration) }
        }
        write.object["spec", "tolerations"] = .array(merged)
    }

    func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard write.isCore("pods"), write.operation != .delete else { return }
        let allowed: [JSON] = try listed(in: Self.allowedAnnotation, write, reader)
        let tolerations: [JSON] = write.object["spec", "tolerations"]?.elements ?? []
        if allowed.isEmpty || tolerations.allSatisfy({ own in allowed.contains { Self.covers($0, own) } }) { return }
        throw write.forbidden(
            "pod tolerations (possibly merged with namespace default tolerations) conflict with its namespace whitelist"
        )
    }

    /// The tolerations in an annotation of the pod's namespace.
    private func listed(in key: String, _ write: WriteRequest, _ reader: any ObjectReader) throws(StatusError) -> [JSON]
    {
        let namespace: JSON? = reader.get(.namespaces, namespace: nil, name: write.attributes.namespace)
        guard let text = namespace?.annotations[key], !text.isEmpty else { return [] }
        let problem: String = "the namespace's annotation \(key) is no JSON list of tolerations"
        let list: JSON
        do { list = try JSON.parse(text) } catch { throw write.forbidden("\(problem): \(error)") }
        guard let items = list.array, items.allSatisfy(Self.isToleration) else { throw write.forbidden(problem) }
        return items
    }

    private static func isToleration(_ item: JSON) -> Bool {
        item.object?.allSatisfy {
            $0.key == "tolerationSeconds"
                ? $0.value.int != nil
                : ["key", "operator", "value", "effect"].contains($0.key) && $0.value.string != nil
        } ?? false
    }

    /// Whether `wide` tolerates all that `narrow` does, and for at least as long.
    private static func covers(_ wide: JSON, _ narrow: JSON) -> Bool {
        let (outer, inner) = (Toleration(wide), Toleration(narrow))
        guard outer.tolerates(Taint(narrow)), outer.operation == "Exists" || inner.operation != "Exists" else {
            return false
        }
        return narrow["tolerationSeconds"]?.int ?? .max <= wide["tolerationSeconds"]?.int ?? .max
    }
}
