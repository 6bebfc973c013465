// Defaults of a pod's own resources (`spec.resources`), which follow from those of its containers. Pure.

extension PodDefaults {
    /// Defaults the pod-level resources: first the huge page limits that only containers set, then the missing
    /// requests.
    static func defaultPodLevelResources(_ spec: inout JSON) {
        guard let resources = spec["resources"], case .object = resources else { return }
        let hasPodLevelResources = !isEmpty(resources["limits"]) || !isEmpty(resources["requests"])
        if hasPodLevelResources {
            // `others` holds all resources except CPU, memory and ephemeral storage.
            let limits = PodResources.containerTotals(spec, "limits").others.filter { name, _ in
                name.hasPrefix("hugepages-") && resources["requests", name] == nil
            }
            setMissingAmounts(&spec, "limits", limits)
        }
        guard let limits = spec["resources", "limits"]?.object, !limits.isEmpty else { return }
        // A missing request is the containers' total for CPU and memory, and otherwise the pod's limit.
        let requests = PodResources.containerTotals(spec, "requests").byName
        setMissingAmounts(&spec, "requests", requests.filter { ["cpu", "memory"].contains($0.key) })
        for (name, limit) in limits.map({ ($0.key, $0.value) }) where PodResources.isPodLevel(name) {
            if spec["resources", "requests", name] == nil { spec["resources", "requests", name] = limit }
        }
    }

    /// `list` is `requests` or `limits`.
    private static func setMissingAmounts(_ spec: inout JSON, _ list: String, _ amounts: [String: Quantity]) {
        for (name, amount) in amounts.sorted(by: { $0.key < $1.key }) where spec["resources", list, name] == nil {
            spec["resources", list, name] = .string(amount.text)
        }
    }

    private static func isEmpty(_ list: JSON?) -> Bool { list?.object?.isEmpty ?? true }
}
