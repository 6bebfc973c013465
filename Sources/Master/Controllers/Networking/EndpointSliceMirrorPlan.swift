// Mirrors hand-written Endpoints to EndpointSlices, because workers read only slices. Services with a selector get
// their slices from `EndpointSlicePlan`. One slice holds the addresses that have the same ports. No I/O.

import API

package enum EndpointSliceMirrorPlan {
    /// The equivalent of `--mirroring-max-endpoints-per-subset`. Further addresses are not mirrored, and an event
    /// reports that.
    package static let endpointsMax = 1000
    static let manager = "endpointslicemirroring-controller.k8s.io"
    private static let kind = GroupVersionKind("", "v1", "Endpoints")

    /// `slices` are the EndpointSlices that are labelled with the Service's name.
    package static func changes(_ endpoints: JSON?, service: JSON?, slices: [JSON]) -> [Change] {
        let managedSlices = slices.filter {
            $0.labels[EndpointSlicePlan.managedByLabel] == manager && !$0.isBeingDeleted
        }
        guard let endpoints, !endpoints.isBeingDeleted, isMirrored(endpoints), let service,
            service["spec", "selector"]?.stringMap.isEmpty ?? true
        else { return managedSlices.map(remove) }
        let (wanted, events) = wantedSlices(endpoints)
        var unpaired = managedSlices.sorted { ($0.createdAt, $0.name) < ($1.createdAt, $1.name) }
        // Pair each wanted slice with an existing slice that has the same ports and address family. Then reuse any
        // remaining slice of the same family for the wanted slices that have no partner.
        var pairs = wanted.map { slice -> (old: JSON?, new: JSON) in
            let i = unpaired.firstIndex { hasSamePorts($0, slice) && $0["addressType"] == slice["addressType"] }
            return (i.map { unpaired.remove(at: $0) }, slice)
        }
        for i in pairs.indices where pairs[i].old == nil {
            let reusable = unpaired.firstIndex { $0["addressType"] == pairs[i].new["addressType"] }
            pairs[i].old = reusable.map { unpaired.remove(at: $0) }
        }
        return events + pairs.compactMap(createOrUpdate) + unpaired.map(remove)
    }

    private static func isMirrored(_ endpoints: JSON) -> Bool {
        endpoints.labels["endpointslice.kubernetes.io/skip-mirror"] != "true"
            && endpoints.annotations["control-plane.alpha.kubernetes.io/leader"] == nil
    }

    private static func remove(_ slice: JSON) -> Change {
        .delete(.endpointSlices, Target(slice), DeleteOptions(uid: slice.uid))
    }

    private static func hasSamePorts(_ left: JSON, _ right: JSON) -> Bool {
        Set((left["ports"] ?? []).elements.map(\.withoutEmptyFields))
            == Set((right["ports"] ?? []).elements.map(\.withoutEmptyFields))
    }

    private static func createOrUpdate(_ old: JSON?, _ new: JSON) -> Change? {
        guard let old else { return .create(.endpointSlices, new) }
        let isSame =
            (old["endpoints"] ?? []).withoutEmptyFields == (new["endpoints"] ?? []).withoutEmptyFields
            && hasSamePorts(old, new)
            && old.labels == new.labels && old.annotations == new.annotations
            && old.controllerReference?["uid"] == new.controllerReference?["uid"]
        if isSame { return nil }
        var changed = new
        changed["metadata", "generateName"] = nil
        changed["metadata", "name"] = .string(old.name)
        changed["metadata", "uid"] = .string(old.uid)
        changed["metadata", "resourceVersion"] = .string(old.resourceVersion)
        return .update(.endpointSlices, changed)
    }

    /// Builds one slice for each set of ports and address family, and warning events for skipped addresses.
    private static func wantedSlices(_ endpoints: JSON) -> ([JSON], events: [Change]) {
        var slices: [JSON] = []
        var skipped = 0
        var invalid = 0
        for group in AddressGroup.all(in: endpoints["subsets"]?.elements ?? []) {
            let ports = JSON.array(group.ports.map(port))
            var families: [String: [JSON]] = [:]
            for address in group.addresses.prefix(endpointsMax) {
                guard let family = family(of: address.ip) else {
                    invalid += 1
                    continue
                }
                families[family, default: []].append(endpoint(address))
            }
            skipped += max(0, group.addresses.count - endpointsMax)
            for (family, list) in families.sorted(by: { $0.key < $1.key }) {
                slices.append(slice(endpoints, family, ports, list))
            }
        }
        var events: [Change] = []
        if invalid > 0 {
            let text = "Skipped \(invalid) invalid IP addresses when mirroring to EndpointSlices"
            events.append(.event(endpoints, warning: true, "InvalidIPAddress", text))
        }
        if skipped > 0 {
            let text =
                "A max of \(endpointsMax) addresses can be mirrored to EndpointSlices per Endpoints subset. "
                + "\(skipped) addresses were skipped"
            events.append(.event(endpoints, warning: true, "TooManyAddressesToMirror", text))
        }
        return (slices, events)
    }

    private static func family(of ip: String) -> String? {
        switch IPAddress(ip) {
        case nil: nil
        case let address?: address.isV4 ? "IPv4" : "IPv6"
        }
    }

    private static func port(_ port: JSON) -> JSON {
        var json: JSON = [
            "name": port["name"] ?? "", "port": port["port"] ?? .null, "protocol": port["protocol"] ?? "TCP"
        ]
        json["appProtocol"] = port["appProtocol"]
        return json
    }

    private static func endpoint(_ address: AddressGroup.Address) -> JSON {
        var endpoint: JSON = [
            "addresses": [.string(address.ip)], "conditions": ["ready": .bool(address.isReady)]
        ]
        for field in ["hostname", "targetRef", "nodeName"] { endpoint[field] = address.json[field] }
        return endpoint
    }

    private static func slice(_ endpoints: JSON, _ family: String, _ ports: JSON, _ list: [JSON]) -> JSON {
        var labels = endpoints.labels
        labels[EndpointSlicePlan.serviceNameLabel] = endpoints.name
        labels[EndpointSlicePlan.managedByLabel] = manager
        var annotations = endpoints.annotations
        for key in [EndpointSlicePlan.triggerTimeAnnotation, "kubectl.kubernetes.io/last-applied-configuration"] {
            annotations[key] = nil
        }
        var slice: JSON = [
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
            "metadata": [
                "generateName": .string("\(endpoints.name)-"), "namespace": .string(endpoints.namespace),
                "labels": JSON(labels), "ownerReferences": [endpoints.controllerReference(kind)]
            ],
            "addressType": .string(family), "endpoints": .array(list), "ports": ports
        ]
        if !annotations.isEmpty { slice["metadata", "annotations"] = JSON(annotations) }
        return slice
    }
}

/// The addresses of an Endpoints object that share one set of ports, regardless of how its subsets group them.
struct AddressGroup {
    struct Address: Hashable {
        var ip: String
        var uid: String
        var isReady: Bool
        var json: JSON
    }
    var ports: [JSON]
    var addresses: [Address]

    static func all(in subsets: [JSON]) -> [AddressGroup] {
        // Collect the addresses by port, and then by IP address and target UID. An address that is listed both as ready
        // and as not ready counts as not ready.
        var byPort: [JSON: [String: Address]] = [:]
        for subset in subsets {
            let ports = subset["ports"]?.elements ?? []
            // `.null` is the key for the addresses of a subset without ports.
            for port in ports.isEmpty ? [.null] : ports {
                for (list, isReady) in [("addresses", true), ("notReadyAddresses", false)] {
                    for json in subset[list]?.elements ?? [] {
                        let address = Address(
                            ip: json["ip"]?.string ?? "", uid: json["targetRef", "uid"]?.string ?? "",
                            isReady: isReady, json: json)
                        let key = "\(address.ip) \(address.uid)"
                        if byPort[port]?[key]?.isReady != false { byPort[port, default: [:]][key] = address }
                    }
                }
            }
        }
        // Ports that have exactly the same addresses form one group.
        let groups = Dictionary(grouping: byPort.keys, by: { byPort[$0] ?? [:] })
        return groups.map { addresses, ports in
            AddressGroup(
                ports: ports.filter { !$0.isNull }.sorted { sortKey($0) < sortKey($1) },
                addresses: addresses.sorted { $0.key < $1.key }.map(\.value))
        }.sorted { $0.ports.map(sortKey).lexicographicallyPrecedes($1.ports.map(sortKey)) }
    }

    private static func sortKey(_ port: JSON) -> String {
        "\(port["name"]?.string ?? "") \(port["port"]?.int ?? 0) \(port["protocol"]?.string ?? "")"
    }
}
