// Admission for in-place pod resizes. It rejects a resize that can never succeed: one that exceeds the node's
// allocatable resources, or is on a non-Linux node. If the node only lacks room right now, the kubelet defers the
// resize.
import API
import Objects

struct ResizeAdmission: AdmissionPlugin {
    func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        let request = write.attributes
        guard request.group.isEmpty, request.resource == "pods", request.subresource == "resize",
            let spec = write.object["spec"], spec != write.old?["spec"],
            let name = spec["nodeName"]?.string, !name.isEmpty
        else { return }
        guard let node = reader.get(.nodes, namespace: nil, name: name) else {
            throw write.forbidden("node \(Go.quote(name)) not found")
        }
        if let operatingSystem = node["metadata", "labels", "kubernetes.io/os"]?.string, operatingSystem != "linux" {
            let text =
                "pod resize is only supported on linux nodes, node \(Go.quote(name)) is \(Go.quote(operatingSystem))"
            throw refusal(write, text, cause: "UnsupportedPlatform")
        }
        let shortfalls = Self.shortfalls(spec, node["status", "allocatable"] ?? [:])
        guard !shortfalls.isEmpty else { return }
        let text = "node didn't have enough allocatable resources: \(shortfalls.joined(separator: "; "))"
        throw refusal(write, text, cause: "NodeCapacity")
    }

    private func refusal(_ write: WriteRequest, _ text: String, cause: String) -> StatusError {
        var refusal = write.forbidden(text)
        refusal.status["details", "causes"] = [["reason": .string(cause)]]
        return refusal
    }

    /// Describes each request that exceeds the node's allocatable amount, with CPU in millicores and memory in bytes.
    private static func shortfalls(_ spec: JSON, _ allocatable: JSON) -> [String] {
        let requests = PodResources.effectiveAmounts(spec, "requests")
        return ["cpu", "memory"].compactMap { name in
            let (requested, available) = (requests[name] ?? .zero, Quantity(allocatable[name]) ?? .zero)
            guard available < requested else { return nil }
            func amount(_ quantity: Quantity) -> Int64 { name == "cpu" ? quantity.milliValue : quantity.value }
            return "\(name), requested: \(amount(requested)), allocatable: \(amount(available))"
        }
    }
}
