// The controller loops for Endpoints and EndpointSlices. Their queue key is the Service's key.

import API

struct ServiceLoops: ControllerArea {
    private let caches: Caches
    /// Remembers which Endpoints a deleted Service left behind, so that they are deleted too.
    private let deletedServices = Locked(DeletedServices())
    private let endpoints: Loop
    private let endpointSlices: Loop
    private let endpointSliceMirrors: Loop

    init(_ setup: ControllerSetup) {
        caches = setup.caches
        endpoints = Self.endpoints(setup, deletedServices)
        endpointSlices = Self.slices(setup)
        endpointSliceMirrors = Self.mirrors(setup)
    }

    private static func endpoints(_ setup: ControllerSetup, _ deletedServices: Locked<DeletedServices>) -> Loop {
        let caches = setup.caches
        return Loop(
            "endpoint-controller", setup, seed: { Set(caches.services.keys).union(caches.endpoints.keys).sorted() }
        ) {
            key, leader in
            let service = caches.services.get(key)
            let pods = service.map { Self.pods(of: $0, caches) } ?? []
            let existing = caches.endpoints.get(key)
            let isLeft = existing.map { existing in deletedServices.withLock { $0.isLeftover(existing) } } ?? false
            let changes = EndpointsPlan.changes(
                service, pods: pods, existing: existing, isLeft: isLeft, now: leader.now())
            return await leader.perform(changes)
        }
    }

    private static func pods(of service: JSON, _ caches: Caches) -> [PodView] {
        caches.pods.selected(by: LabelIndex.labelMapSelector(service["spec", "selector"]), in: service.namespace)
    }

    private static func slices(_ setup: ControllerSetup) -> Loop {
        let caches = setup.caches
        return Loop("endpoint-slice-controller", setup, seed: { caches.services.keys }) { key, leader in
            let service = caches.services.get(key)
            let pods = service.map { Self.pods(of: $0, caches) } ?? []
            let nodes: [NodeView] = Set(pods.map(\.nodeName)).compactMap { caches.nodes.get($0) }
            let zones: [String: String] = nodes.reduce(into: [:]) { zones, node in zones[node.name] = node.zone }
            let lost: Set<String> = Set(nodes.filter(\.isConfirmedLost).map(\.name))
            let slices = caches.endpointSlices.values("service:\(key)")
            let hints: ZoneHints? = service.map(ZoneHints.areWanted) == true ? ZoneHints(caches.nodes.all) : nil
            return await leader.perform(
                EndpointSlicePlan.changes(
                    service, pods: pods, slices: slices, zones: zones, zoneHints: hints, lostNodes: lost,
                    now: leader.now()))
        }
    }

    /// Creates the mirroring controller. Its queue key is the key of the Endpoints, which equals that of the Service.
    private static func mirrors(_ setup: ControllerSetup) -> Loop {
        let caches = setup.caches
        return Loop("endpoint-slice-mirroring-controller", setup, seed: { caches.endpoints.keys }) { key, leader in
            await leader.perform(
                EndpointSliceMirrorPlan.changes(
                    caches.endpoints.get(key), service: caches.services.get(key),
                    slices: caches.endpointSlices.values("service:\(key)")))
        }
    }

    func registerHandlers() {
        let enqueueEndpointsAndSlices: @Sendable (String) -> Void = { [endpoints, endpointSlices] in
            endpoints.enqueue($0)
            endpointSlices.enqueue($0)
        }
        caches.services.onChange { [caches, deletedServices, endpointSliceMirrors] key, _, new in
            if new == nil {
                let (revision, endpoints) = (caches.services.revision, caches.endpoints.get(key))
                deletedServices.withLock { $0.serviceDeleted(key, at: revision, endpoints: endpoints) }
            } else {
                deletedServices.withLock { $0.serviceCreated(key) }
            }
            enqueueEndpointsAndSlices(key)
            endpointSliceMirrors.enqueue(key)
        }
        caches.endpoints.onChange { [deletedServices, endpoints, endpointSliceMirrors] key, old, new in
            if let old, new == nil { deletedServices.withLock { $0.endpointsDeleted(old) } }
            endpoints.enqueue(key, forOutput: new, of: .endpoints)
            endpointSliceMirrors.enqueue(key)
        }
        caches.endpointSlices.onChange { [endpointSlices, endpointSliceMirrors] _, old, new in
            for slice in [old, new].compactMap({ $0 }) {
                if let name = slice.labels[EndpointSlicePlan.serviceNameLabel] {
                    endpointSlices.enqueue("\(slice.namespace)/\(name)", forOutput: new, of: .endpointSlices)
                    endpointSliceMirrors.enqueue("\(slice.namespace)/\(name)")
                }
            }
        }
        caches.nodes.onChange { [caches, endpointSlices] name, old, new in
            if endpointSlices.isActive, (old?.isConfirmedLost == true) != (new?.isConfirmedLost == true) {
                let keys: [String] = caches.pods.values("node:\(name)").flatMap { Self.services(of: $0, caches) }
                for key in keys { endpointSlices.enqueue(key) }
            }
            if endpointSlices.isActive, old.map(ZoneHints.counts) != new.map(ZoneHints.counts) || old?.cpus != new?.cpus
            {
                for service in caches.services.all(where: ZoneHints.areWanted) { endpointSlices.enqueue(service.key) }
            }
            guard let old, let new, old.zone != new.zone else { return }
            for key in caches.services.keys { endpointSlices.enqueue(key) }
        }
        caches.pods.onChange { [caches, endpoints, endpointSlices] _, old, new in
            guard endpoints.isActive || endpointSlices.isActive, !Self.isIrrelevantUpdate(old, new) else { return }
            for pod in [old, new].compactMap({ $0 }) {
                Self.services(of: pod, caches).forEach(enqueueEndpointsAndSlices)
            }
        }
    }

    /// The keys of the Services of which the pod is an endpoint.
    private static func services(of pod: PodView, _ caches: Caches) -> [String] {
        guard !pod.addresses.isEmpty else { return [] }
        // `maybeSelecting` is an index lookup by one label, so the full selector must still be checked.
        return caches.services.maybeSelecting(pod.labels, in: pod.namespace)
            .filter { LabelIndex.labelMapSelector($0["spec", "selector"]).matches(pod.labels) }.map(\.key)
    }

    /// Whether a pod update changes none of the fields that affect endpoints.
    private static func isIrrelevantUpdate(_ old: PodView?, _ new: PodView?) -> Bool {
        guard let old, let new else { return false }
        return old.uid == new.uid && old.labels == new.labels && old.isReady == new.isReady
            && old.addresses == new.addresses
            && old.isBeingDeleted == new.isBeingDeleted && old.phase == new.phase && old.nodeName == new.nodeName
    }
}
