// Allocates cluster IPs and node ports. Each allocation is a separate key in the store, and the transaction that writes
// the Service requires that key to be absent. So two masters never allocate the same address, and there is no bitmap to
// repair. The same transaction writes the IPAddress object. The search for a free address starts at an offset derived
// from the Service, so it needs no randomness or counter.
import System
import API
import KVCore
import Objects

struct ServiceAllocation {
    let network: ServiceNetwork
    /// The Service that is being written. `allocate` fills in its addresses and ports.
    var service: JSON
    /// The stored Service; nil on a create.
    let old: JSON?
    /// The store's raw keys and values. `reader` returns parsed objects instead.
    let view: KVView
    let reader: any ObjectReader
    /// The current time in seconds since 1970.
    let now: Double
    /// The conditions that `allocate` collects for the transaction.
    var guards: [Compare] = []
    /// The writes that `allocate` collects for the transaction.
    var effects: [Op] = []
    /// The keys that this write has reserved so far; `view` does not show them yet.
    private var reservedKeys: Set<Key> = []

    init(network: ServiceNetwork, _ write: WriteRequest, reader: any ObjectReader, view: KVView) {
        self.network = network
        service = write.object
        old = write.old
        now = write.now
        self.reader = reader
        self.view = view
    }

    static let addressKeyPrefix = "/registry/allocations/serviceip/"
    static let portKeyPrefix: String = "/registry/allocations/nodeport/"
    static func addressKey(_ address: String) -> Key { Key(addressKeyPrefix + address) }
    static func portKey(_ port: Int64, _ portProtocol: String) -> Key {
        Key("\(portKeyPrefix)\(port)/\(portProtocol)")
    }

    private static func portKeys(_ port: Int64) -> [Key] { ["TCP", "UDP", "SCTP"].map { portKey(port, $0) } }

    /// The value of an allocation record: `namespace/name` of the Service that owns it.
    private static func owner(_ service: JSON) -> [UInt8] { Array("\(service.namespace)/\(service.name)".utf8) }

    /// The keys of the allocation records that a Service holds. A record that another Service owns is left out, even if
    /// this Service names its address or port.
    static func keys(of service: JSON, in view: KVView) -> Set<Key> {
        let owner = owner(service)
        return keys(of: service).filter { key in view.get(key).map { $0.value == owner } ?? true }
    }

    /// The keys of the allocation records for all cluster IPs and node ports in a Service's spec.
    private static func keys(of service: JSON) -> Set<Key> {
        var keys = Set<Key>()
        for address in ServiceAddress.all(of: service) { keys.insert(addressKey(address)) }
        for port in service["spec", "ports"]?.elements ?? [] {
            if let number = port["nodePort"]?.int, number > 0 {
                keys.insert(portKey(number, port["protocol"]?.string ?? "TCP"))
            }
        }
        if let healthCheckPort = service["spec", "healthCheckNodePort"]?.int, healthCheckPort > 0 {
            keys.insert(portKey(healthCheckPort, "TCP"))
        }
        return keys
    }

    /// Writes the allocated addresses and ports into `service`, and releases those that it no longer uses. `heldKeys`,
    /// here and below, are the records that the stored Service already owns.
    mutating func allocate() throws(StatusError) {
        var heldKeys = old.map { Self.keys(of: $0, in: view) } ?? []
        // A Service of the type ExternalName may name node ports that it does not hold.
        if let old, !ServiceKind.needsClusterIP(old) { heldKeys = heldKeys.filter { view.get($0) != nil } }
        if ServiceKind.needsClusterIP(service) && !ServiceKind.isHeadless(service) { try allocateClusterIPs(heldKeys) }
        if ServiceKind.needsNodePort(service) {
            try allocateNodePorts(heldKeys)
        } else if ServiceKind.hasNodePorts(service) {
            try reserveRequestedNodePorts(heldKeys)
        }
        if old == nil && ServiceKind.hasNodePorts(service) { try refuseSharedNodePorts() }
        if ServiceKind.needsHealthCheckNodePort(service) { try allocateHealthCheckPort(heldKeys) }
        let released = heldKeys.subtracting(Self.keys(of: service))
        effects += released.sorted().map { .delete($0) }
        if let old { effects += Self.ipAddressDeletions(of: old, in: view) { released.contains($0) } }
    }

    /// The writes that free everything that a Service holds.
    static func release(_ service: JSON, in view: KVView) -> [Op] {
        let heldKeys = keys(of: service, in: view)
        return heldKeys.filter { view.get($0) != nil }.sorted().map { .delete($0) }
            + ipAddressDeletions(of: service, in: view) { heldKeys.contains($0) }
    }

    /// Deletes the IPAddress objects of the released addresses. An object with a finalizer is left to the repair
    /// controller, which deletes it through the API.
    private static func ipAddressDeletions(of service: JSON, in view: KVView, _ isReleased: (Key) -> Bool) -> [Op] {
        ServiceAddress.all(of: service).filter { isReleased(addressKey($0)) }.compactMap { address in
            let key = objectKey(address)
            guard let record = view.get(key),
                let object = StoredObject(record.value, revision: record.modRevision)?.tree(addressKind),
                ServiceAddress.service(of: object) == "\(service.namespace)/\(service.name)", object.finalizers.isEmpty
            else { return nil }
            return .delete(key)
        }
    }

    private func isFree(_ key: Key) -> Bool { !reservedKeys.contains(key) && view.get(key) == nil }

    /// Adds an allocation record to the transaction, on condition that its key, or the range around it, is still absent.
    private mutating func reserve(_ key: Key, absent range: KeyRange? = nil) {
        guard reservedKeys.insert(key).inserted else { return }
        guards.append(Compare(range: range ?? KeyRange(key), .equal, .modRevision(.zero)))
        effects.append(.put(key, Self.owner(service)))
    }

    private func invalidError(_ path: FieldPath, _ value: JSON?, _ detail: String) -> StatusError {
        var issues = Issues()
        issues.invalid(path, value, detail)
        let causes = issues.list.map { StatusCause(reason: $0.reason, message: $0.message, field: $0.field) }
        return Status.invalid(GroupVersionKind("", "v1", "Service"), service.name, causes)
    }

    /// Decides where the search for a free address or port begins. It differs from write to write, so that a released
    /// one is not handed out again at once.
    private func seed(_ salt: Int) -> UInt64 {
        let hash = FNV.hash("\(service.namespace)/\(service.name)/\(view.revision)/\(salt)".utf8)
        // Mix the high bits into the low ones, which select the offset.
        return hash ^ (hash >> 29)
    }
}

/// Addresses.
extension ServiceAllocation {
    private static let addressKind = GroupVersionKind("networking.k8s.io", "v1", "IPAddress")
    /// The key of the IPAddress object. `addressKey` is the key of the allocation record for the same address.
    private static func objectKey(_ address: String) -> Key {
        StoreKey.object(.ipAddresses, namespace: nil, name: address)
    }

    /// Allocates or keeps one cluster IP for each of the Service's `ipFamilies`, in the same order.
    private mutating func allocateClusterIPs(_ heldKeys: Set<Key>) throws(StatusError) {
        var addresses = (service["spec", "clusterIPs"]?.elements ?? []).map { $0.string ?? "" }
        let families = (service["spec", "ipFamilies"]?.elements ?? []).compactMap {
            IPFamily(rawValue: $0.string ?? "")
        }
        for i in 0..<max(addresses.count, families.count, 1) {
            if i < addresses.count && !addresses[i].isEmpty {
                try reserveRequestedAddress(addresses[i], heldKeys)
            } else {
                let allocated = try allocateAddress(
                    families.indices.contains(i) ? families[i] : network.families.first ?? .v4)
                if i < addresses.count { addresses[i] = allocated } else { addresses.append(allocated) }
            }
        }
        service["spec", "clusterIPs"] = .array(addresses.map { .string($0) })
        if let first = addresses.first { service["spec", "clusterIP"] = .string(first) }
    }

    private mutating func allocateAddress(_ family: IPFamily) throws(StatusError) -> String {
        let snapshot = self
        let search = AddressSearch(
            entries: ServiceRanges(network, reader, view).entries.filter { $0.range.family == family }, seed: seed(0),
            isFree: { snapshot.isFreeAddress($0) }, taken: { snapshot.takenAddresses() })
        guard let free = search.run() else {
            throw Status.internalError(
                "failed to allocate a serviceIP for Service \(Go.quote(service.name)): range is full")
        }
        reserve(free.address, in: free.entry)
        return free.address
    }

    /// Reserves the address that the client chose, unless the Service has it already.
    private mutating func reserveRequestedAddress(_ requested: String, _ heldKeys: Set<Key>) throws(StatusError) {
        let address = IPAddress(requested)
        let name = address?.description ?? requested
        if heldKeys.contains(Self.addressKey(name)) { return }
        func allocationError(_ detail: String) -> StatusError {
            invalidError(
                "spec.clusterIPs", service["spec", "clusterIPs"], "failed to allocate IP \(requested): \(detail)")
        }
        let entries = ServiceRanges(network, reader, view).entries
        let containingRanges = entries.filter { entry in address.map { entry.range.contains($0) } ?? false }
        guard let address, let firstRange = containingRanges.first else {
            throw allocationError("the provided network does not match the current range")
        }
        guard let entry = containingRanges.first(where: { $0.contains(address) }) else {
            throw allocationError(
                "the provided IP (\(requested)) is not in the valid range. "
                    + "The range of valid IPs is \(firstRange.range)")
        }
        guard isFreeAddress(name) else { throw allocationError("provided IP is already allocated") }
        reserve(name, in: entry)
    }

    /// Whether an address has neither an allocation record nor an IPAddress object. A user can reserve an address by
    /// creating only the object.
    private func isFreeAddress(_ address: String) -> Bool {
        isFree(Self.addressKey(address)) && view.get(Self.objectKey(address)) == nil
    }

    private func takenAddresses() -> [IPAddress] {
        var result: [IPAddress] = []
        for prefix in [Self.addressKeyPrefix, StoreKey.prefix(.ipAddresses)] {
            let start = prefix.utf8.count
            view.forEach(.prefix(Key(prefix))) { record in
                if let address = IPAddress(String(decoding: record.key.bytes[start...], as: UTF8.self)) {
                    result.append(address)
                }
                return true
            }
        }
        return result
    }

    /// Adds the allocation record and the IPAddress object to the transaction. `entry` is the range of the address.
    private mutating func reserve(_ address: String, in entry: ServiceRanges.Entry) {
        reserve(Self.addressKey(address))
        guards.append(.absent(Self.objectKey(address)))
        if let condition = entry.unchangedGuard { guards.append(condition) }
        var object = ServiceAddress.object(address, namespace: service.namespace, service: service.name)
        object["metadata", "uid"] = .string(Identity.uid())
        object["metadata", "creationTimestamp"] = .string(Timestamp.text(now))
        effects.append(.put(Self.objectKey(address), StoredObject.encode(object)))
    }
}

/// Ports. A node port belongs to one Service, with all protocols. Each protocol in use has a record.
extension ServiceAllocation {
    /// Whether this write may add the protocol to the port. Two stored Services can hold different protocols of a port,
    /// and each keeps its own.
    private func isAvailable(_ port: Int64, _ portProtocol: String, _ heldKeys: Set<Key>) -> Bool {
        let keys: [Key] = Self.portKeys(port)
        return isFree(Self.portKey(port, portProtocol))
            && (keys.contains(where: heldKeys.contains) || keys.allSatisfy { view.get($0) == nil })
    }

    /// The first record of a port needs all its protocols to be absent still. One guard covers them, because the size of
    /// a transaction limits the ports of a Service.
    private mutating func reservePort(_ port: Int64, _ portProtocol: String) {
        let isFirst: Bool = Self.portKeys(port).allSatisfy(isFree)
        reserve(Self.portKey(port, portProtocol), absent: isFirst ? .prefix(Self.portKey(port, "")) : nil)
    }

    /// As in Kubernetes, entries of a new Service share a node port only if they have the same port. An update may add
    /// others.
    private func refuseSharedNodePorts() throws(StatusError) {
        var portOfNodePort: [Int64: JSON] = [:]
        for (i, entry) in (service["spec", "ports"]?.elements ?? []).enumerated() {
            guard let nodePort = entry["nodePort"]?.int, nodePort != 0 else { continue }
            if let port = portOfNodePort.updateValue(entry["port"] ?? .null, forKey: nodePort), port != entry["port"] {
                throw takenError(FieldPath("spec.ports")[i]["nodePort"], nodePort)
            }
        }
    }

    private func takenError(_ path: FieldPath, _ port: Int64) -> StatusError {
        invalidError(path, .int(port), "provided port is already allocated")
    }

    private mutating func allocateNodePorts(_ heldKeys: Set<Key>) throws(StatusError) {
        guard var ports = service["spec", "ports"]?.array else { return }
        for i in ports.indices {
            let portProtocol = ports[i]["protocol"]?.string ?? "TCP"
            if let requested = ports[i]["nodePort"]?.int, requested != 0 {
                try reserveRequestedPort(requested, portProtocol, heldKeys, FieldPath("spec.ports")[i]["nodePort"])
            } else {
                // Uses one node port for both protocols of a port, as Kubernetes does, for example for DNS.
                let samePortOtherProtocol = ports.first {
                    $0["port"] == ports[i]["port"] && $0["protocol"] != ports[i]["protocol"]
                        && ($0["nodePort"]?.int ?? 0) > 0
                }
                if let shared = samePortOtherProtocol?["nodePort"]?.int, isAvailable(shared, portProtocol, heldKeys) {
                    reservePort(shared, portProtocol)
                    ports[i]["nodePort"] = .int(shared)
                } else {
                    ports[i]["nodePort"] = .int(try allocatePort(portProtocol, salt: i + 1))
                }
            }
        }
        service["spec", "ports"] = .array(ports)
    }

    /// Reserves the node ports that the client chose for a load balancer with `allocateLoadBalancerNodePorts: false`.
    private mutating func reserveRequestedNodePorts(_ heldKeys: Set<Key>) throws(StatusError) {
        for (i, port) in (service["spec", "ports"]?.elements ?? []).enumerated() {
            guard let requested = port["nodePort"]?.int, requested != 0 else { continue }
            try reserveRequestedPort(
                requested, port["protocol"]?.string ?? "TCP", heldKeys, FieldPath("spec.ports")[i]["nodePort"])
        }
    }

    private mutating func reserveRequestedPort(
        _ port: Int64, _ portProtocol: String, _ heldKeys: Set<Key>, _ path: FieldPath
    )
        throws(StatusError)
    {
        let key = Self.portKey(port, portProtocol)
        if heldKeys.contains(key) || reservedKeys.contains(key) { return }
        guard network.nodePorts.contains(port) else {
            let range = "\(network.nodePorts.lowerBound)-\(network.nodePorts.upperBound)"
            throw invalidError(
                path, .int(port), "provided port is not in the valid range. The range of valid ports is \(range)")
        }
        guard isAvailable(port, portProtocol, heldKeys) else { throw takenError(path, port) }
        reservePort(port, portProtocol)
    }

    /// Allocates any free node port. `salt` varies where the search begins.
    private mutating func allocatePort(_ portProtocol: String, salt: Int) throws(StatusError) -> Int64 {
        let count = UInt64(network.nodePorts.count)
        let start = seed(salt)
        // As in Kubernetes, the lowest 1/32 of the range (16 to 128 ports) is kept for ports that clients choose.
        let preferredBandSize = min(max(16, count / 32), 128)
        let staticBandSize = preferredBandSize < count ? preferredBandSize : 0
        let dynamicBandSize = count - staticBandSize
        for step in 0..<count {
            // Try the dynamic band first, and then the static band.
            let isDynamic = step < dynamicBandSize
            let offset = isDynamic ? staticBandSize + (start &+ step) % dynamicBandSize : step - dynamicBandSize
            let port = network.nodePorts.lowerBound + Int64(offset)
            if Self.portKeys(port).allSatisfy(isFree), port != service["spec", "healthCheckNodePort"]?.int {
                reservePort(port, portProtocol)
                return port
            }
        }
        throw Status.internalError("failed to allocate a nodePort: range is full")
    }

    private mutating func allocateHealthCheckPort(_ heldKeys: Set<Key>) throws(StatusError) {
        if let requested = service["spec", "healthCheckNodePort"]?.int, requested != 0 {
            let path: FieldPath = "spec.healthCheckNodePort"
            // Builds before `41be169d` stored such Services, and those can still be updated.
            if Self.sharesHealthCheckPort(service), !(old.map(Self.sharesHealthCheckPort) ?? false) {
                throw takenError(path, requested)
            }
            return try reserveRequestedPort(requested, "TCP", heldKeys, path)
        }
        service["spec", "healthCheckNodePort"] = .int(try allocatePort("TCP", salt: 0))
    }

    /// Whether the health check port is also one of the Service's node ports.
    private static func sharesHealthCheckPort(_ service: JSON) -> Bool {
        guard let healthCheckPort = service["spec", "healthCheckNodePort"]?.int, healthCheckPort > 0 else {
            return false
        }
        return (service["spec", "ports"]?.elements ?? []).contains { $0["nodePort"]?.int == healthCheckPort }
    }
}
