// Why a kubelet would reject a pod, or would not start its containers. The rules for admission and for variables are
// those of Tern's kubelet. A simulated node has no images, so it never refuses because of one. No I/O.
import API
import Pods

package struct PodCheck {
    package enum Objection: Equatable, Sendable {
        /// The pod fails.
        case rejected(reason: String, message: String)
        /// The pod stays Pending until the cause is gone.
        case waiting(reason: String, message: String)

        package var message: String {
            switch self {
            case .rejected(_, let message), .waiting(_, let message): message
            }
        }
    }

    let pod: JSON
    let node: JSON
    /// Finds a ConfigMap or Secret.
    let find: (ObjectName) -> JSON?
    /// Returns the other pods that the node has admitted, and that have not ended.
    let neighbours: () -> [JSON]
    /// Finds a claim of the pod's namespace.
    let claim: (String) -> JSON?

    package init(
        pod: JSON, node: JSON, neighbours: @escaping () -> [JSON], claim: @escaping (String) -> JSON?,
        find: @escaping (ObjectName) -> JSON?
    ) {
        (self.pod, self.node, self.neighbours, self.claim, self.find) = (pod, node, neighbours, claim, find)
    }

    /// As a kubelet does, it admits a pod once, and passes over a pod whose containers have started.
    package var objection: Objection? {
        guard pod["status", "phase"]?.string ?? "Pending" == "Pending" else { return nil }
        let spec = PodSpec(pod)
        if pod["status", "startTime"] == nil, let refusal = refusal(spec) {
            return .rejected(reason: refusal.reason, message: "Pod was rejected: \(refusal.message)")
        }
        let volumes = (pod["spec", "volumes"]?.elements ?? []).filter {
            spec.usedVolumes.contains($0["name"]?.string ?? "")
        }
        if let message = volumes.compactMap(lack(ofVolume:)).first {
            return .waiting(reason: "ContainerCreating", message: message)
        }
        return spec.containers.lazy.compactMap { error(ofContainer: $0.json) }.first.map {
            .waiting(reason: $0.reason, message: $0.message)
        }
    }

    private func refusal(_ spec: PodSpec) -> PodRefusal? {
        var room = NodeAdmissionInfo()
        let all: JSON = ["resources": ["requests": node["status", "allocatable"] ?? [:]]]
        (room.allocatable, room.hasAppArmor) = (PodRequests(["spec": ["containers": [all]]]), true)
        let others: [PodSpec] = neighbours().map { PodSpec($0) }
        return PodAdmission.placement(pod, node)
            ?? PodAdmission.refusal(
                pod, spec, used: others.map(\.requests).reduce(PodRequests(), +), pods: others.count,
                takenPorts: Set(others.flatMap(\.occupiedPorts)), room, pressures: [])
    }

    private func lack(ofVolume volume: JSON) -> String? {
        if let name = volume["persistentVolumeClaim", "claimName"]?.string {
            guard let found = claim(name) else { return "persistentvolumeclaim \"\(name)\" not found" }
            return found["spec", "volumeName"]?.string?.nonEmpty == nil ? "the claim \(name) is not bound" : nil
        }
        let sources: [JSON] = [volume] + (volume["projected", "sources"]?.elements ?? [])
        for (field, kind) in [("configMap", ObjectName.Kind.configMap), ("secret", .secret)] {
            for source in sources.compactMap({ $0[field] }) where source["optional"] != true {
                let name = (source["secretName"] ?? source["name"])?.string ?? ""
                guard let bytes = bytes(of: ObjectName(kind, pod.namespace, name)) else {
                    return "\(kind.rawValue) \"\(name)\" not found"
                }
                let keys = (source["items"]?.elements ?? []).compactMap { $0["key"]?.string }
                if let key = keys.first(where: { bytes[$0] == nil }) {
                    return "\(kind.rawValue) \"\(name)\" has no key \(key)"
                }
            }
        }
        return nil
    }

    private func error(ofContainer container: JSON) -> ConfigurationError? {
        func setting(_ key: String) -> JSON? {
            container["securityContext", key] ?? pod["spec", "securityContext", key]
        }
        if setting("runAsNonRoot") == true, setting("runAsUser") == 0 {
            return ConfigurationError("container's runAsUser breaks non-root policy")
        }
        var (container, facts) = (container, PodFacts())
        // Only a container that runs could write such a file.
        container["env"] = .array((container["env"]?.elements ?? []).filter { $0["valueFrom", "fileKeyRef"] == nil })
        for name in Environment.references(container, namespace: pod.namespace) {
            facts.objects[name] = bytes(of: name)
        }
        do { _ = try Environment.variables(container, pod, facts) } catch { return error }
        return nil
    }

    private func bytes(of name: ObjectName) -> KeyedBytes? {
        guard let object = find(name) else { return nil }
        let encoded = object[name.kind == .secret ? "data" : "binaryData"]?.stringMap ?? [:]
        let plain = name.kind == .secret ? [:] : object["data"]?.stringMap ?? [:]
        return encoded.compactMapValues(Base64.bytes).merging(plain.mapValues { Array($0.utf8) }) { $1 }
    }
}
