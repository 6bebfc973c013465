// Create and update rules of Services: fields that depend on the type, and allocations that an update keeps.
// `ServiceAllocation.swift` allocates addresses and node ports, and `ServiceValidation.swift` validates.
import API
import KVCore
import Objects

struct ServiceKind: StoredKind {
    var network: ServiceNetwork
    init(network: ServiceNetwork) { self.network = network }
    var nameRule: NameRule { .label }
    var hasStatus: Bool { true }
    var createsOnUpdate: Bool { true }
    var deleteReturnsObject: Bool { true }

    func prepareNewObject(_ write: inout WriteRequest) {
        write.object["status"] = ["loadBalancer": [:]]
        let address = write.object["spec", "clusterIP"]?.string ?? ""
        if !address.isEmpty && (write.object["spec", "clusterIPs"]?.elements ?? []).isEmpty {
            write.object["spec", "clusterIPs"] = [.string(address)]
        }
        write.object = ServiceFamilies.defaulted(write.object, old: nil, clusterFamilies: network.families)
        setDefaultTrafficPolicies(&write.object)
    }

    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        guard subresource.isEmpty else { return }
        keepAllocations(&write.object, old)
        syncClusterIPs(&write.object, old)
        dropTypeDependentFields(&write.object, old)
        write.object = ServiceFamilies.defaulted(write.object, old: old, clusterFamilies: network.families)
        setDefaultTrafficPolicies(&write.object)
    }

    static func needsClusterIP(_ service: JSON) -> Bool { service["spec", "type"]?.string != "ExternalName" }
    /// Whether the type has node ports at all.
    static func hasNodePorts(_ service: JSON) -> Bool {
        ["NodePort", "LoadBalancer"].contains(service["spec", "type"]?.string ?? "")
    }
    /// Whether the server allocates a node port for each port that has none.
    static func needsNodePort(_ service: JSON) -> Bool {
        hasNodePorts(service)
            && (service["spec", "type"] == "NodePort"
                || (service["spec", "allocateLoadBalancerNodePorts"]?.bool ?? true))
    }
    static func needsHealthCheckNodePort(_ service: JSON) -> Bool {
        service["spec", "type"]?.string == "LoadBalancer" && service["spec", "externalTrafficPolicy"]?.string == "Local"
    }
    static func isHeadless(_ service: JSON) -> Bool { service["spec", "clusterIP"]?.string == "None" }
    /// Whether traffic from outside the cluster reaches it.
    static func isExternallyAccessible(_ service: JSON) -> Bool {
        hasNodePorts(service)
            || (service["spec", "type"] == "ClusterIP" && !(service["spec", "externalIPs"]?.elements ?? []).isEmpty)
    }

    /// Updates or restores `clusterIPs` for clients that know only `clusterIP`.
    private func syncClusterIPs(_ service: inout JSON, _ old: JSON) {
        let address = service["spec", "clusterIP"]?.string ?? ""
        let oldAddress = old["spec", "clusterIP"]?.string ?? ""
        if address == oldAddress, (service["spec", "clusterIPs"]?.elements ?? []).isEmpty {
            service["spec", "clusterIPs"] = old["spec", "clusterIPs"]
        }
        guard address != oldAddress, service["spec", "clusterIPs"] == old["spec", "clusterIPs"] else { return }
        if address.isEmpty {
            service.setValue(nil, at: ["spec", "clusterIPs"])
        } else {
            service["spec", "clusterIPs"] = [.string(address)]
        }
    }

    /// Drops fields that only the old type has and that the client left unchanged.
    private func dropTypeDependentFields(_ service: inout JSON, _ old: JSON) {
        func drop(_ members: [String]) {
            for field in members where service["spec", field] == old["spec", field] {
                service.setValue(nil, at: ["spec", field])
            }
        }
        if Self.needsClusterIP(old) && !Self.needsClusterIP(service) {
            let hasSameAddress = ["clusterIP", "clusterIPs"].allSatisfy { service["spec", $0] == old["spec", $0] }
            if hasSameAddress { drop(["clusterIP", "clusterIPs"]) }
            drop(["ipFamilies", "ipFamilyPolicy", "internalTrafficPolicy"])
        }
        if Self.hasNodePorts(old) && !Self.hasNodePorts(service) && !hasNewNodePorts(service, old),
            var ports = service["spec", "ports"]?.array
        {
            for i in ports.indices { ports[i]["nodePort"] = nil }
            service["spec", "ports"] = .array(ports)
        }
        if Self.needsHealthCheckNodePort(old) && !Self.needsHealthCheckNodePort(service) {
            drop(["healthCheckNodePort"])
        }
        if old["spec", "type"] == "LoadBalancer" && service["spec", "type"] != "LoadBalancer" {
            drop(["allocateLoadBalancerNodePorts", "loadBalancerClass"])
        }
        if Self.isExternallyAccessible(old) && !Self.isExternallyAccessible(service) { drop(["externalTrafficPolicy"]) }
        if service["spec", "type"] != "LoadBalancer" { service["status", "loadBalancer"] = [:] }
    }

    /// Whether the Service names a node port that the stored one does not have.
    private func hasNewNodePorts(_ service: JSON, _ old: JSON) -> Bool {
        func ports(_ service: JSON) -> Set<Int64> {
            Set((service["spec", "ports"]?.elements ?? []).compactMap { $0["nodePort"]?.int }.filter { $0 != 0 })
        }
        return !ports(service).isSubset(of: ports(old))
    }

    /// Copies the allocations that the client left out from the stored Service.
    private func keepAllocations(_ service: inout JSON, _ old: JSON) {
        if Self.needsClusterIP(old) && Self.needsClusterIP(service) {
            if (service["spec", "clusterIP"]?.string ?? "").isEmpty {
                service["spec", "clusterIP"] = old["spec", "clusterIP"]
            }
            if (service["spec", "clusterIPs"]?.elements ?? []).isEmpty {
                service["spec", "clusterIPs"] = old["spec", "clusterIPs"]
            }
        }
        if Self.needsNodePort(old), Self.needsNodePort(service) { keepNodePorts(&service, old) }
        if Self.needsHealthCheckNodePort(old), Self.needsHealthCheckNodePort(service),
            (service["spec", "healthCheckNodePort"]?.int ?? 0) == 0
        {
            service["spec", "healthCheckNodePort"] = old["spec", "healthCheckNodePort"]
        }
    }

    /// Gives each port without a `nodePort` the one that the port of that name had, unless another port now uses it.
    private func keepNodePorts(_ service: inout JSON, _ old: JSON) {
        guard var ports = service["spec", "ports"]?.array else { return }
        let oldPorts = old["spec", "ports"]?.elements ?? []
        let requested: [JSON] = ports.compactMap { $0["nodePort"] }
        for i in ports.indices where (ports[i]["nodePort"]?.int ?? 0) == 0 {
            guard
                let oldPort = oldPorts.first(where: { $0[text: "name"] == ports[i][text: "name"] }),
                let number = oldPort["nodePort"], !requested.contains(number)
            else { continue }
            ports[i]["nodePort"] = number
        }
        service["spec", "ports"] = .array(ports)
    }

    private func setDefaultTrafficPolicies(_ service: inout JSON) {
        guard Self.needsClusterIP(service) else {
            // The policy means nothing without a cluster IP. An invalid one stays, for validation to refuse.
            let policy: String? = service["spec", "internalTrafficPolicy"]?.string
            if policy == "Cluster" || policy == "Local" { service["spec", "internalTrafficPolicy"] = JSON?.none }
            return
        }
        if Self.hasNodePorts(service) && service["spec", "externalTrafficPolicy"] == nil {
            service["spec", "externalTrafficPolicy"] = "Cluster"
        }
        if service["spec", "internalTrafficPolicy"] == nil { service["spec", "internalTrafficPolicy"] = "Cluster" }
    }

    /// Validates a new Service. As in Kubernetes, the addresses are checked first, and their errors are reported alone.
    func validateCreate(_ write: WriteRequest) -> [FieldError] {
        var addressIssues = Issues()
        ServiceFamilies(service: write.object, old: nil, clusterFamilies: network.families).check(&addressIssues)
        if !addressIssues.isEmpty { return addressIssues.list }
        var issues = Issues()
        issues.add(Metadata.check(write.object, nameRule: nameRule, isNamespaced: true))
        ServiceValidation(service: write.object, old: nil).check(&issues)
        return issues.list
    }

    func validateUpdate(_ write: WriteRequest, subresource: String) -> [FieldError] {
        guard let old = write.old else { return [] }
        var issues = Issues()
        guard subresource.isEmpty else {
            issues.add(Metadata.checkUpdate(write.object, old, isNamespaced: true))
            ServiceValidation(service: write.object, old: old).validateStatus(&issues)
            return issues.list
        }
        let families = ServiceFamilies(service: write.object, old: old, clusterFamilies: network.families)
        families.check(&issues)
        if !issues.isEmpty { return issues.list }
        issues.add(Metadata.checkUpdate(write.object, old, isNamespaced: true))
        families.checkUpdate(&issues)
        ServiceValidation(service: write.object, old: old).checkUpdate(&issues)
        return issues.list
    }

    func allocate(_ write: inout WriteRequest, reader: any ObjectReader, view: KVView) throws(StatusError) {
        if write.old != nil && !write.attributes.subresource.isEmpty { return }
        var allocation = ServiceAllocation(network: network, write, reader: reader, view: view)
        try allocation.allocate()
        write.object = allocation.service
        write.guards += allocation.guards
        write.effects += allocation.effects
    }

    func warnings(_ write: WriteRequest) -> [String] {
        write.attributes.subresource.isEmpty ? ServiceWarnings(service: write.object).list : []
    }

    func statusWarnings(_ object: JSON) -> [String] {
        let path: FieldPath = "status.loadBalancer.ingress"
        let entries: [JSON] = object["status", "loadBalancer", "ingress"]?.elements ?? []
        return entries.enumerated().flatMap { AddressRules.warnings($1[text: "ip"], at: path[$0]) }
    }

    /// Releases only records that belong to this Service: an address that it merely names belongs to another one.
    func release(_ object: JSON, view: KVView) -> [Op] {
        ServiceAllocation.release(object, in: view) + endpointsDeletion(of: object, in: view)
    }

    /// Deletes the Service's Endpoints with it, because a controller that starts later cannot know that they had a
    /// Service. Endpoints with a finalizer are left to the controller, which deletes them through the API.
    private func endpointsDeletion(of service: JSON, in view: KVView) -> [Op] {
        let key: Key = StoreKey.object(.endpoints, namespace: service.namespace, name: service.name)
        guard let record = view.get(key),
            let stored = StoredObject(view.opened(record).value, revision: record.modRevision),
            stored.tree(GroupVersionKind("", "v1", "Endpoints"))?.finalizers.isEmpty == true
        else { return [] }
        return [.delete(key)]
    }
}
