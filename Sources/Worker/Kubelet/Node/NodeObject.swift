// Builds the Node object and its status from the machine's facts and state. Messages match Kubernetes'. No I/O.
import API
import CRI
import LocalVolumes
import NodeHost
import Pods

/// The inputs for one update of the Node's status.
package struct NodeReport: Sendable {
    package var facts = MachineFacts()
    package var runtime = RuntimeVersion()
    package var abilities = RuntimeCapabilities()
    package var images: [Image] = []
    /// Why the node is not ready; nil when it is.
    package var problem: String?
    /// The pressure conditions that are true: `MemoryPressure`, `DiskPressure` or `PIDPressure`.
    package var pressures: [String] = []
    /// The devices that plugins offer.
    package var devices: [String: DeviceCount] = [:]
    /// The attached volumes that this node's pods use.
    package var volumesInUse: [String] = []
    /// Whether a cloud controller manages the node's addresses.
    package var hasCloudAddresses = false
    package init() {}
}

package enum NodeObject {
    static let ownConditions = ["MemoryPressure", "DiskPressure", "PIDPressure", "Ready"]
    static let imagesMax = 50
    private static let namesPerImageMax = 5

    /// The labels that every kubelet sets, and the configured ones.
    package static func labels(_ configuration: KubeletConfiguration, _ facts: MachineFacts) -> [String: String] {
        configuration.labels.merging(ownLabels(configuration, facts)) { $1 }
    }

    private static func ownLabels(_ configuration: KubeletConfiguration, _ facts: MachineFacts) -> [String: String] {
        [
            "kubernetes.io/hostname": configuration.hostname, "kubernetes.io/os": "linux",
            "kubernetes.io/arch": facts.architecture,
            "beta.kubernetes.io/os": "linux", "beta.kubernetes.io/arch": facts.architecture
        ]
    }

    /// Returns a merge patch with the labels, annotations and provider ID that the Node lacks, or nil if it lacks none.
    /// An existing provider ID is kept. Configured labels are added only at startup (`isFirst`), and never overwrite
    /// existing values.
    package static func additions(
        to node: JSON, _ configuration: KubeletConfiguration, _ facts: MachineFacts, isFirst: Bool
    ) -> JSON? {
        var labels = ownLabels(configuration, facts).filter { node.labels[$0.key] != $0.value }
        if isFirst { labels.merge(configuration.labels.filter { node.labels[$0.key] == nil }) { own, _ in own } }
        let annotations = configuration.cloud.annotations(configuration.nodeIPs).filter {
            node.annotations[$0.key] != $0.value
        }
        var patch: JSON = [:]
        if !labels.isEmpty { patch["metadata", "labels"] = JSON(labels) }
        if !annotations.isEmpty { patch["metadata", "annotations"] = JSON(annotations) }
        if let id = configuration.cloud.providerID.nonEmpty, (node["spec", "providerID"]?.string ?? "").isEmpty {
            patch["spec", "providerID"] = .string(id)
        }
        // Write `.none`, because a plain `nil` would be taken as the JSON value null.
        return patch == [:] ? .none : .some(patch)
    }

    /// Builds the Node to register, without a status.
    package static func new(_ configuration: KubeletConfiguration, _ facts: MachineFacts) -> JSON {
        var node: JSON = [
            "apiVersion": "v1", "kind": "Node",
            "metadata": [
                "name": .string(configuration.nodeName), "labels": JSON(labels(configuration, facts)),
                "annotations": JSON(
                    ["volumes.kubernetes.io/controller-managed-attach-detach": "true"]
                        .merging(configuration.cloud.annotations(configuration.nodeIPs)) { $1 })
            ],
            "spec": [:]
        ]
        let taints = configuration.taints + configuration.cloud.taints
        if !taints.isEmpty {
            node["spec", "taints"] = .array(
                taints.map { ["key": .string($0.key), "value": .string($0.value), "effect": .string($0.effect)] })
        }
        if let id = configuration.cloud.providerID.nonEmpty { node["spec", "providerID"] = .string(id) }
        return node
    }

    /// Builds the complete status. Heartbeat times are set to `now`; unchanged conditions keep their transition times.
    package static func status(
        _ report: NodeReport, _ configuration: KubeletConfiguration, old: JSON, now: Nanoseconds
    )
        -> JSON
    {
        let foreignConditions = (old["conditions"]?.elements ?? []).filter {
            !ownConditions.contains($0["type"]?.string ?? "")
        }
        var status: JSON = [
            "capacity": resourceList(report, configuration, old, isAllocatable: false),
            "allocatable": resourceList(report, configuration, old, isAllocatable: true),
            "conditions": .array(foreignConditions + conditions(report, old: old, now: now)),
            "addresses": .array(
                NodeAddresses.merged(
                    configuration, old["addresses"]?.elements ?? [], isManagedByCloud: report.hasCloudAddresses)),
            "daemonEndpoints": ["kubeletEndpoint": ["Port": .int(Int64(configuration.port))]],
            "nodeInfo": nodeInfo(report, configuration),
            "images": .array(images(report.images))
        ]
        // If the runtime lists no handlers, report the default one: an empty name and no features.
        let handlers = report.abilities.handlers.isEmpty ? [HandlerCapabilities()] : report.abilities.handlers
        status["runtimeHandlers"] = .array(
            handlers.map { handler in
                [
                    "name": .string(handler.name),
                    "features": [
                        "recursiveReadOnlyMounts": .bool(handler.supportsRecursiveReadOnlyMounts),
                        "userNamespaces": .bool(handler.hasUserNamespaces)
                    ]
                ]
            })
        status["features"] = ["supplementalGroupsPolicy": .bool(report.abilities.hasStrictGroups)]
        let features: [String] = DeclaredFeature.allCases.map(\.rawValue) + configuration.traits.map(\.rawValue)
        status["declaredFeatures"] = .array((features + [VolumePresence.workerFeature]).sorted().map(JSON.string))
        // Keep `volumesAttached`, which belongs to the attach/detach controller.
        status["volumesAttached"] = old["volumesAttached"]
        if !report.volumesInUse.isEmpty || old["volumesInUse"] != nil {
            status["volumesInUse"] = AttachedVolume.inUseField(report.volumesInUse)
        }
        return status
    }

    /// The resources that all pods together may request.
    package static func allocatable(_ facts: MachineFacts) -> PodRequests {
        var amounts = PodRequests()
        amounts.milliCPU = max(0, facts.milliCPU - facts.reservedMilliCPU)
        let hugePageBytes = facts.hugePages.values.reduce(0, +)
        // Round down to whole KiB, the unit in which the status reports memory.
        amounts.memoryBytes = max(0, facts.memoryBytes - facts.reservedMemoryBytes - hugePageBytes) / 1024 * 1024
        amounts.hugePages = facts.hugePages.reduce(into: [:]) { amounts, pages in
            amounts[pages.key] = max(0, pages.value - (facts.reservedHugePages[pages.key] ?? 0))
        }
        amounts.storageBytes = max(0, facts.diskBytes - facts.reservedStorageBytes)
        return amounts
    }

    /// Builds `status.allocatable` if `isAllocatable` is true, and `status.capacity` otherwise.
    private static func resourceList(
        _ report: NodeReport, _ configuration: KubeletConfiguration, _ old: JSON, isAllocatable: Bool
    ) -> JSON {
        let facts = report.facts
        let available = allocatable(facts)
        let (memory, disk) =
            isAllocatable ? (available.memoryBytes, available.storageBytes) : (facts.memoryBytes, facts.diskBytes)
        let milliCPU = isAllocatable ? available.milliCPU : facts.milliCPU
        let cpu = milliCPU % 1000 == 0 ? String(milliCPU / 1000) : "\(milliCPU)m"
        var amounts: JSON = [
            "cpu": .string(cpu), "ephemeral-storage": .string(isAllocatable ? String(disk) : "\(disk / 1024)Ki"),
            "hugepages-1Gi": "0",
            "hugepages-2Mi": "0", "memory": .string("\(memory / 1024)Ki"),
            "pods": .string(String(configuration.limits.podsMax))
        ]
        for (resource, bytes) in (isAllocatable ? available.hugePages : facts.hugePages).sorted(by: { $0.key < $1.key })
        {
            amounts[resource] = .string(Quantity(bytes, format: .binary).text)
        }
        for (resource, count) in report.devices.sorted(by: { $0.key < $1.key }) {
            amounts[resource] = .string(String(isAllocatable ? count.healthy : count.all))
        }
        for (name, amount) in unmanagedAmounts(amounts, old) { amounts[name] = amount }
        return amounts
    }

    /// Returns the values for resources in the old status that the kubelet does not manage. Extended resources were
    /// added by others, so they are kept and fully allocatable. All others become null, which removes them.
    private static func unmanagedAmounts(_ managed: JSON, _ old: JSON) -> [(String, JSON)] {
        let names = ["capacity", "allocatable"].flatMap { old[$0]?.object?.members.map(\.key) ?? [] }
        return Set(names).subtracting(managed.object?.members.map(\.key) ?? []).sorted().map { name in
            (name, ContainerDeviceRequest.isExtended(name) ? old["capacity", name] ?? .null : .null)
        }
    }

    private static func nodeInfo(_ report: NodeReport, _ configuration: KubeletConfiguration) -> JSON {
        var info: JSON = [
            "machineID": .string(report.facts.machineID), "systemUUID": .string(report.facts.systemUUID),
            "bootID": .string(report.facts.bootID), "kernelVersion": .string(report.facts.kernelVersion),
            "osImage": .string(report.facts.osImage),
            "containerRuntimeVersion": .string("\(report.runtime.name)://\(report.runtime.version)"),
            "kubeletVersion": .string(configuration.version), "kubeProxyVersion": "", "operatingSystem": "linux",
            "architecture": .string(report.facts.architecture)
        ]
        if report.facts.swapBytes > 0 { info["swap"] = ["capacity": .int(report.facts.swapBytes)] }
        return info
    }

    private static func images(_ images: [Image]) -> [JSON] {
        images.sorted { ($0.sizeBytes, $0.id) > ($1.sizeBytes, $1.id) }.prefix(imagesMax).map { image in
            [
                "names": .array((image.digests + image.tags).prefix(namesPerImageMax).map(JSON.string)),
                "sizeBytes": .int(Int64(clamping: image.sizeBytes))
            ]
        }
    }

    private typealias Wording = (ifTrue: String, ifFalse: String)

    private static func conditions(_ report: NodeReport, old: JSON, now: Nanoseconds) -> [JSON] {
        func pressure(_ type: String, _ isTrue: Bool, _ reasons: Wording, _ messages: Wording) -> JSON {
            let reason = isTrue ? reasons.ifTrue : reasons.ifFalse
            let message = isTrue ? messages.ifTrue : messages.ifFalse
            return condition(type, isTrue, reason, message, old, now)
        }
        return [
            pressure(
                "MemoryPressure", report.pressures.contains("MemoryPressure"),
                ("KubeletHasInsufficientMemory", "KubeletHasSufficientMemory"),
                ("kubelet has insufficient memory available", "kubelet has sufficient memory available")),
            pressure(
                "DiskPressure", report.pressures.contains("DiskPressure"),
                ("KubeletHasDiskPressure", "KubeletHasNoDiskPressure"),
                ("kubelet has disk pressure", "kubelet has no disk pressure")),
            pressure(
                "PIDPressure", report.pressures.contains("PIDPressure"),
                ("KubeletHasInsufficientPID", "KubeletHasSufficientPID"),
                ("kubelet has insufficient PID available", "kubelet has sufficient PID available")),
            condition(
                "Ready", report.problem == nil, report.problem == nil ? "KubeletReady" : "KubeletNotReady",
                report.problem ?? "kubelet is posting ready status", old, now)
        ]
    }

    private static func condition(
        _ type: String, _ isTrue: Bool, _ reason: String, _ message: String, _ old: JSON, _ now: Nanoseconds
    ) -> JSON {
        let previous = (old["conditions"]?.elements ?? []).first { $0["type"]?.string == type }
        let status = isTrue ? "True" : "False"
        let transitionTime = previous?["status"]?.string == status ? previous?["lastTransitionTime"] : nil
        return [
            "type": .string(type), "status": .string(status), "lastHeartbeatTime": .string(TimeText.text(now)),
            "lastTransitionTime": transitionTime ?? .string(TimeText.text(now)), "reason": .string(reason),
            "message": .string(message)
        ]
    }

    static func isReady(_ node: JSON) -> Bool {
        (node["status", "conditions"]?.elements ?? []).contains {
            $0["type"]?.string == "Ready" && $0["status"]?.string == "True"
        }
    }

    /// Whether two statuses differ in more than their heartbeats.
    package static func differs(_ left: JSON, _ right: JSON) -> Bool {
        withoutHeartbeats(left) != withoutHeartbeats(right)
    }

    /// Returns the status without its heartbeat times.
    private static func withoutHeartbeats(_ status: JSON) -> JSON {
        var result = status
        result["conditions"] = .array(
            (status["conditions"]?.elements ?? []).map { condition in
                var bare = condition
                bare["lastHeartbeatTime"] = nil
                return bare
            })
        return result
    }
}
