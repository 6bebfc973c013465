// Computes the Endpoints object of a Service: its ready and not-ready addresses, grouped by their ports. No I/O.

import API

package enum EndpointsPlan {
    static let addressesMax = 1000
    private static let managedByLabel = "endpoints.kubernetes.io/managed-by"
    private static let triggerTimeAnnotation = "endpoints.kubernetes.io/last-change-trigger-time"
    private static let overCapacityAnnotation = "endpoints.kubernetes.io/over-capacity"
    private static let headlessLabel = "service.kubernetes.io/headless"

    /// `service` is nil if the Service does not exist, and `existing` is the Endpoints object of the same name.
    /// `isLeft` means that `existing` belonged to a deleted Service; it is then deleted even if this controller did not
    /// write it.
    package static func changes(
        _ service: JSON?, pods: [PodView], existing: JSON?, isLeft: Bool = false, now: Int64
    ) -> [Change] {
        guard let service else {
            guard let existing, existing.labels[managedByLabel] != nil || isLeft else { return [] }
            return [.delete(.endpoints, Target(existing), DeleteOptions(uid: existing.uid))]
        }
        // Nil for an ExternalName Service or one without a selector, whose Endpoints are managed by users.
        guard let wanted = ServiceEndpoints(service, pods: pods) else { return [] }
        let (subsets, isTruncated) = subsets(wanted)
        var labels = service.labels
        labels[managedByLabel] = "endpoint-controller"
        if wanted.isHeadless { labels[headlessLabel] = "" }
        // Annotations of the Service are not copied; those that another client wrote on the Endpoints stay.
        var annotations = existing?.annotations ?? [:]
        annotations[overCapacityAnnotation] = isTruncated ? "truncated" : nil
        guard var object = existing else {
            if service.isBeingDeleted { return [] }
            annotations[triggerTimeAnnotation] = Timestamp.seconds(now)
            return [.create(.endpoints, makeEndpoints(service, labels, annotations, subsets))]
        }
        let hasSameMetadata = object.labels == labels && object.annotations == annotations
        if hasSameMetadata && areEquivalent(object["subsets"], subsets) { return [] }
        annotations[triggerTimeAnnotation] = Timestamp.seconds(now)
        object["metadata", "labels"] = JSON(labels)
        object["metadata", "annotations"] = JSON(annotations)
        object["subsets"] = subsets
        return [.update(.endpoints, object)]
    }

    /// The order of subsets, addresses and ports does not count: Kubernetes' controller orders them by a hash, and what
    /// it wrote stays in an adopted cluster.
    private static func areEquivalent(_ stored: JSON?, _ wanted: JSON) -> Bool {
        func unordered(_ subsets: JSON) -> Set<[Set<JSON>]> {
            Set(
                subsets.elements.map { subset in
                    [subset["addresses"], subset["notReadyAddresses"], subset["ports"]].map { Set($0?.elements ?? []) }
                })
        }
        func count(_ subsets: JSON, _ list: String) -> Int {
            subsets.elements.reduce(0) { $0 + ($1[list]?.elements.count ?? 0) }
        }
        if stored == wanted { return true }
        if ["addresses", "notReadyAddresses"].contains(where: { count(stored ?? [], $0) != count(wanted, $0) }) {
            return false
        }
        let (old, new): (JSON, JSON) = ((stored ?? []).withoutEmptyFields, wanted.withoutEmptyFields)
        return old == new || unordered(old) == unordered(new)
    }

    private static func makeEndpoints(
        _ service: JSON, _ labels: [String: String], _ annotations: [String: String], _ subsets: JSON
    ) -> JSON {
        [
            "apiVersion": "v1", "kind": "Endpoints",
            "metadata": [
                "name": .string(service.name), "namespace": .string(service.namespace), "labels": JSON(labels),
                "annotations": JSON(annotations)
            ],
            "subsets": subsets
        ]
    }

    /// The subsets, and whether some addresses had to be left out.
    private static func subsets(_ wanted: ServiceEndpoints) -> (JSON, Bool) {
        let backends = wanted.backends.filter { wanted.publishesNotReady || !$0.pod.isBeingDeleted }
        // If there are too many addresses, the ready ones are kept first.
        let kept = backends.sorted { ($0.pod.isReady ? 0 : 1, $0.pod.name) < ($1.pod.isReady ? 0 : 1, $1.pod.name) }
            .prefix(addressesMax)
        let groups = Dictionary(grouping: kept, by: \.ports)
        let ordered = groups.sorted { left, right in
            left.key.lexicographicallyPrecedes(right.key, by: EndpointPort.isOrderedBefore)
        }
        let subsets = ordered.compactMap { ports, backends -> JSON? in
            // A pod that lacks every named port is left out. Only a headless Service can have no ports itself.
            if ports.isEmpty && wanted.service["spec", "ports"]?.elements.isEmpty == false { return nil }
            var subset: JSON = [:]
            let ready = backends.filter { $0.pod.isReady || wanted.publishesNotReady }
            let notReady = backends.filter { !($0.pod.isReady || wanted.publishesNotReady) }
            if !ready.isEmpty { subset["addresses"] = addresses(ready, wanted.service) }
            if !notReady.isEmpty { subset["notReadyAddresses"] = addresses(notReady, wanted.service) }
            if !ports.isEmpty {
                subset["ports"] = .array(
                    ports.map { port in
                        var json = port.json
                        if port.name.isEmpty { json["name"] = nil }
                        return json
                    })
            }
            return subset
        }
        return (.array(subsets), kept.count < backends.count)
    }

    private static func addresses(_ backends: [ServiceBackend], _ service: JSON) -> JSON {
        .array(
            backends.sorted { ($0.address, $0.pod.uid) < ($1.address, $1.pod.uid) }.map { backend in
                var address: JSON = ["ip": .string(backend.address)]
                if let hostname = backend.hostname(in: service) { address["hostname"] = .string(hostname) }
                address["nodeName"] = .string(backend.pod.nodeName)
                address["targetRef"] = backend.reference
                return address
            })
    }
}
