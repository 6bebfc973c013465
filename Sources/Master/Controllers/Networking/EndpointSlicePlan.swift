// Computes the EndpointSlices of a Service. Endpoints stay in the slice that holds them, so that a change of one pod
// rewrites one slice; new endpoints fill the room that is left before a new slice is made. No I/O.

import API

package enum EndpointSlicePlan {
    /// `--max-endpoints-per-slice`.
    package static let endpointsMax = 100
    static let serviceNameLabel = "kubernetes.io/service-name"
    static let managedByLabel = "endpointslice.kubernetes.io/managed-by"
    private static let manager = "endpointslice-controller.k8s.io"
    private static let headlessLabel = "service.kubernetes.io/headless"
    static let triggerTimeAnnotation = "endpoints.kubernetes.io/last-change-trigger-time"

    /// `slices` are the EndpointSlices that are labelled with the Service's name. `zones` maps node names to zones.
    /// `zoneHints` is given for a Service that asks for them, and replaces its `trafficDistribution`. `lostNodes` are
    /// those whose loss other workers have confirmed.
    package static func changes(
        _ service: JSON?, pods: [PodView], slices: [JSON], zones: [String: String], zoneHints: ZoneHints? = nil,
        lostNodes: Set<String> = [], now: Int64
    )
        -> [Change]
    {
        let managedSlices = slices.filter { $0.labels[managedByLabel] == manager && !$0.isBeingDeleted }
        guard let service else {
            // A slice without an owner was orphaned on purpose. The resourceVersion protects one whose owner the cache
            // still shows.
            return managedSlices.filter { $0.controllerReference != nil }.map {
                .delete(.endpointSlices, Target($0), DeleteOptions(uid: $0.uid, resourceVersion: $0.resourceVersion))
            }
        }
        // `ServiceEndpoints` is nil for an ExternalName Service or one without a selector. The slices of such a Service
        // are left alone; they are deleted only with the Service.
        guard ServiceEndpoints(service, pods: []) != nil else { return [] }
        let ownSlices = managedSlices.filter { $0.controllerReference?["uid"]?.string == service.uid }
        var changes: [Change] = []
        var handledUIDs: Set<String> = []
        for family in ServiceEndpoints.families(of: service) {
            guard let wanted = ServiceEndpoints(service, pods: pods, family: family) else { continue }
            let familySlices = ownSlices.filter { $0["addressType"]?.string == family.rawValue }
            changes += Self.changes(wanted, family, familySlices, &handledUIDs, zones, zoneHints, lostNodes, now)
        }
        // The slices of an earlier Service of this name are replaced. Those that a deletion has orphaned stay.
        changes += (service.isBeingDeleted ? ownSlices : managedSlices).filter { !handledUIDs.contains($0.uid) }.map {
            .delete(.endpointSlices, Target($0), DeleteOptions(uid: $0.uid))
        }
        // A Service serves until its finalizers are gone, but a new slice would hold up a deletion in the foreground.
        if service.isBeingDeleted { return changes.filter { if case .create = $0 { false } else { true } } }
        // The cache may show an orphaned slice before it shows the deletion of its Service.
        return ownSlices.count < managedSlices.count
            ? [.require(.alive(.services, Target(service)))] + changes : changes
    }

    /// Plans the slices of one address family. Adds the UIDs of the slices that it has dealt with to `handledUIDs`; the
    /// caller deletes all others.
    private static func changes(
        _ wanted: ServiceEndpoints, _ family: IPFamily, _ managedSlices: [JSON], _ handledUIDs: inout Set<String>,
        _ zones: [String: String], _ zoneHints: ZoneHints?, _ lostNodes: Set<String>, _ now: Int64
    ) -> [Change] {
        let hints = zoneHints?.hints(for: wanted.backends.map(\.pod).filter { isReady($0, wanted) }, zones: zones)
        var groups = Dictionary(grouping: wanted.backends, by: \.ports)
        // A Service without backends gets one empty slice without ports.
        if groups.isEmpty { groups = [[]: []] }
        var changes: [Change] = []
        for (ports, backends) in groups.sorted(by: {
            $0.key.lexicographicallyPrecedes($1.key, by: EndpointPort.isOrderedBefore)
        }
        ) {
            let portsJSON = JSON.array(ports.map(\.json))
            let slicesWithPorts = managedSlices.filter { samePorts($0["ports"], portsJSON) }
            handledUIDs.formUnion(slicesWithPorts.map(\.uid))
            let withdrawn: Set<String> = canSpare(lostNodes, wanted, backends) ? lostNodes : []
            changes += distribute(slicesWithPorts, backends) { existing, members in
                let list: [JSON] = members.map { backend in
                    var endpoint: JSON = endpoint(backend, wanted, zones, hints)
                    if withdrawn.contains(backend.pod.nodeName) { endpoint["conditions", "ready"] = false }
                    return endpoint
                }
                return slice(wanted.service, existing, family.rawValue, portsJSON, list, wanted.isHeadless, now)
            }
        }
        return changes
    }

    /// Whether new connections can go to other nodes than these. The members of a headless Service, and of one that
    /// publishes unready addresses, find each other by their endpoints, so they keep them for the nodes' grace period.
    private static func canSpare(_ nodes: Set<String>, _ wanted: ServiceEndpoints, _ backends: [ServiceBackend]) -> Bool
    {
        !nodes.isEmpty && !wanted.isHeadless && !wanted.publishesNotReady
            && backends.contains { isReady($0.pod, wanted) && !nodes.contains($0.pod.nodeName) }
    }

    private static func samePorts(_ old: JSON?, _ new: JSON) -> Bool {
        func canonical(_ list: JSON) -> Set<JSON> {
            Set(
                list.elements.map { port in
                    var port = port.withoutEmptyFields
                    if port["name"]?.string == "" { port["name"] = nil }
                    return port
                })
        }
        return canonical(old ?? []) == canonical(new)
    }

    private static func isReady(_ pod: PodView, _ wanted: ServiceEndpoints) -> Bool {
        wanted.publishesNotReady || (pod.isReady && !pod.isBeingDeleted)
    }

    private static func endpoint(
        _ backend: ServiceBackend, _ wanted: ServiceEndpoints, _ zones: [String: String], _ zoneHints: [String: JSON]?
    )
        -> JSON
    {
        let pod = backend.pod
        let ready = isReady(pod, wanted)
        var endpoint: JSON = [
            "addresses": [.string(backend.address)],
            "conditions": [
                "ready": .bool(ready), "serving": .bool(pod.isReady), "terminating": .bool(pod.isBeingDeleted)
            ]
        ]
        if let hostname = backend.hostname(in: wanted.service) { endpoint["hostname"] = .string(hostname) }
        endpoint["targetRef"] = backend.reference
        endpoint["nodeName"] = .string(pod.nodeName)
        let zone = zones[pod.nodeName]
        if let zone { endpoint["zone"] = .string(zone) }
        if let zoneHints { endpoint["hints"] = zoneHints[pod.uid] }
        if ready && zoneHints == nil && wanted.hasTrafficDistribution {
            endpoint["hints"] = hints(wanted.service, zone: zone, node: pod.nodeName)
        }
        return endpoint
    }

    /// Returns the topology hints of a ready endpoint, or nil if the Service's `trafficDistribution` asks for none.
    private static func hints(_ service: JSON, zone: String?, node: String) -> JSON? {
        let distribution = service["spec", "trafficDistribution"]?.string ?? ""
        guard ["PreferClose", "PreferSameZone", "PreferSameNode"].contains(distribution) else { return nil }
        var hints: JSON = [:]
        if let zone { hints["forZones"] = [["name": .string(zone)]] }
        if distribution == "PreferSameNode" && !node.isEmpty { hints["forNodes"] = [["name": .string(node)]] }
        return hints == [:] ? JSON?.none : hints
    }

    /// Distributes the endpoints over the existing slices, and creates more slices if needed. One empty slice is kept
    /// if there are no endpoints. `make` builds a slice from an existing one (or nil) and its endpoints.
    private static func distribute(
        _ slices: [JSON], _ endpoints: [ServiceBackend], _ make: (JSON?, [ServiceBackend]) -> JSON
    ) -> [Change] {
        var unplaced = Dictionary(
            endpoints.lazy.map { (Identity(uid: $0.pod.uid, address: $0.address), $0) }, uniquingKeysWith: { $1 })
        var contents = slices.sorted { ($0.createdAt, $0.name) < ($1.createdAt, $1.name) }.map { slice in
            (
                slice: slice,
                endpoints: (slice["endpoints"]?.elements ?? []).compactMap {
                    unplaced.removeValue(forKey: identity(of: $0))
                }
            )
        }
        var queue = unplaced.values.sorted { ($0.address, $0.pod.name) < ($1.address, $1.pod.name) }[...]
        for i in contents.indices where contents[i].endpoints.count < endpointsMax {
            let more = queue.prefix(endpointsMax - contents[i].endpoints.count)
            contents[i].endpoints += more
            queue = queue.dropFirst(more.count)
        }
        var changes: [Change] = []
        // True until a slice is kept or created. It lets exactly one empty slice remain when there are no endpoints.
        var hasNoSliceYet = true
        for (slice, list) in contents {
            if list.isEmpty && !(hasNoSliceYet && endpoints.isEmpty) {
                changes.append(.delete(.endpointSlices, Target(slice), DeleteOptions(uid: slice.uid)))
                continue
            }
            hasNoSliceYet = false
            let new = make(slice, list)
            if differs(slice, new) { changes.append(.update(.endpointSlices, new)) }
        }
        while !queue.isEmpty || (contents.isEmpty && hasNoSliceYet) {
            hasNoSliceYet = false
            changes.append(.create(.endpointSlices, make(nil, Array(queue.prefix(endpointsMax)))))
            queue = queue.dropFirst(endpointsMax)
        }
        return changes
    }

    /// The key by which an endpoint is recognized in an existing slice: its pod's UID and its address.
    private struct Identity: Hashable {
        var uid: String
        var address: String
    }

    private static func identity(of endpoint: JSON) -> Identity {
        Identity(uid: endpoint["targetRef"]?["uid"]?.string ?? "", address: endpoint["addresses"]?[0]?.string ?? "")
    }

    private static func differs(_ old: JSON, _ new: JSON) -> Bool {
        let (before, after): (JSON, JSON) = (old["endpoints"] ?? [], new["endpoints"] ?? [])
        return (before != after && before.withoutEmptyFields != after.withoutEmptyFields) || old.labels != new.labels
    }

    private static func slice(
        _ service: JSON, _ existing: JSON?, _ family: String, _ ports: JSON, _ endpoints: [JSON], _ isHeadless: Bool,
        _ now: Int64
    ) -> JSON {
        var labels = service.labels
        labels[serviceNameLabel] = service.name
        labels[managedByLabel] = manager
        if isHeadless { labels[headlessLabel] = "" }
        var slice: JSON =
            existing ?? [
                "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
                "metadata": [
                    "generateName": .string("\(service.name)-"), "namespace": .string(service.namespace),
                    "ownerReferences": [service.controllerReference(GroupVersionKind("", "v1", "Service"))]
                ],
                "addressType": .string(family)
            ]
        slice["metadata", "labels"] = JSON(labels)
        slice["metadata", "annotations", triggerTimeAnnotation] = .string(Timestamp.seconds(now))
        slice["endpoints"] = .array(endpoints)
        slice["ports"] = ports
        return slice
    }
}
