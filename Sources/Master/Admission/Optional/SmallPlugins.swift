// Small admission plugins that are off by default: AlwaysPullImages, DenyServiceExternalIPs and PodNodeSelector.
import API
import Objects

/// Forces a pull at every container start, so that a pod can use only images that its own credentials can access.
package struct AlwaysPullImages: AdmissionPlugin {
    private static let containerLists = ["initContainers", "containers", "ephemeralContainers"]

    package func admit(_ write: inout WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard Self.applies(write), let spec = write.object["spec"] else { return }
        for member in Self.containerLists {
            for index in spec[list: member].indices {
                write.object["spec", member] = Self.withPullAlways(write.object["spec", member], index)
            }
        }
        guard var volumes = spec["volumes"]?.array else { return }
        for index in volumes.indices where volumes[index]["image"]?.object != nil {
            volumes[index]["image", "pullPolicy"] = "Always"
        }
        write.object["spec", "volumes"] = .array(volumes)
    }

    private static func withPullAlways(_ containers: JSON?, _ index: Int) -> JSON {
        var all = containers?.elements ?? []
        all[index]["imagePullPolicy"] = "Always"
        return .array(all)
    }

    package func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard Self.applies(write), let spec = write.object["spec"] else { return }
        var issues = Issues()
        for member in Self.containerLists {
            for (index, container) in spec[list: member].enumerated() {
                let path = FieldPath("spec")[member][index]["imagePullPolicy"]
                issues.oneOf(path, container["imagePullPolicy"] ?? "", ["Always"])
            }
        }
        for (index, volume) in spec[list: "volumes"].enumerated() where volume["image"]?.object != nil {
            let path = FieldPath("spec")["volumes"][index]["image"]["pullPolicy"]
            issues.oneOf(path, volume["image", "pullPolicy"] ?? "", ["Always"])
        }
        if let issue = issues.list.first { throw write.forbidden("\(issue.field): \(issue.message)") }
    }

    /// Whether the plugin applies: to a new pod, or to an update that adds an image.
    private static func applies(_ write: WriteRequest) -> Bool {
        guard write.isCore("pods"), write.operation == .create || write.operation == .update else { return false }
        guard write.operation == .update else { return true }
        return !images(write.object).isSubset(of: images(write.old ?? .null))
    }

    private static func images(_ pod: JSON) -> Set<String> {
        Set(containerLists.flatMap { pod["spec"]?[list: $0] ?? [] }.map { $0[text: "image"] })
    }
}

/// Rejects new `externalIPs`, with which a Service can intercept traffic to any address (CVE-2020-8554).
package struct DenyServiceExternalIPs: AdmissionPlugin {
    package func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard write.isCore("services"), write.operation == .create || write.operation == .update else { return }
        func addresses(_ service: JSON?) -> Set<String> {
            Set(service?["spec"]?[list: "externalIPs"].compactMap(\.string) ?? [])
        }
        if addresses(write.object).isSubset(of: addresses(write.old)) { return }
        throw write.forbidden("Use of external IPs is denied by admission control")
    }
}

/// Restricts a namespace's pods to the nodes that its annotation selects.
package struct PodNodeSelector: AdmissionPlugin {
    static let annotation = "scheduler.alpha.kubernetes.io/node-selector"

    package func admit(_ write: inout WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard let namespaceSelector = try selector(write, reader), !namespaceSelector.isEmpty else { return }
        try rejectConflict(write, namespaceSelector)
        let podSelector = write.object["spec", "nodeSelector"]?.stringMap ?? [:]
        write.object["spec", "nodeSelector"] = JSON(namespaceSelector.merging(podSelector) { $1 })
    }

    package func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard let namespaceSelector = try selector(write, reader) else { return }
        try rejectConflict(write, namespaceSelector)
    }

    private func rejectConflict(_ write: WriteRequest, _ namespaceSelector: [String: String]) throws(StatusError) {
        let podSelector = write.object["spec", "nodeSelector"]?.stringMap ?? [:]
        if namespaceSelector.allSatisfy({ podSelector[$0.key] == nil || podSelector[$0.key] == $0.value }) { return }
        throw write.forbidden("pod node label selector conflicts with its namespace node label selector")
    }

    /// The node selector from the namespace's annotation; nil if the write does not create a pod.
    private func selector(_ write: WriteRequest, _ reader: any ObjectReader) throws(StatusError) -> [String: String]? {
        guard write.isCore("pods"), write.operation == .create else { return nil }
        let namespace = reader.get(.namespaces, namespace: nil, name: write.attributes.namespace)
        guard let text = namespace?.annotations[Self.annotation], !text.isEmpty else { return [:] }
        var labels: [String: String] = [:]
        for part in text.split(separator: ",") {
            let pair = part.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard pair.count == 2 else {
                throw write.forbidden("invalid selector in the namespace's annotation \(Self.annotation): [\(part)]")
            }
            labels[pair[0].filter { $0 != " " }] = pair[1].filter { $0 != " " }
        }
        return labels
    }
}
