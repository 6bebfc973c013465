// Allocates cluster IPs and node ports. Each allocation is a separate key in the store, and the transaction that writes
// the Service requires that key to be absent. So two masters never allocate the same address, and there is no bitmap to
// repair. The same transaction writes the IPAddress object. The search for a free address starts at an offset derived
// from the Service, so it needs no randomness or counter.
import API
import KVCore
import Objects

struct ServiceAllocation {
    let network: ServiceNetwork
    var service: JSON
    let old: JSON?
    let view: KVView
    let reader: any ObjectReader
    /// The current time in seconds since 1970.
    let now: Double
    var guards: [Compare] = []
    var effects: [Op] = []
    private var taken: Set<Key> = []

    init(network: ServiceNetwork, _ write: WriteRequest, reader: any ObjectReader, view: KVView) {
        self.network = network
        service = write.object
        old = write.old
        now = write.now
        self.reader = reader
        self.view = view
    }

    private static let addresses = "/registry/allocations/serviceip/"
    static func addressKey(_ address: String) -> Key { Key(addresses + address) }
    static func portKey(_ port: Int64, _ transport: String) -> Key {
        Key("/registry/allocations/nodeport/\(port)/\(transport)")
    }

    /// The value of a record: the Service that owns it.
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
        if let health = service["spec", "healthCheckNodePort"]?.int, health > 0 { keys.insert(portKey(health, "TCP")) }
        return keys
    }

    mutating func run() throws(StatusError) {
        let held = old.map { Self.keys(of: $0, in: view) } ?? []
        if ServiceKind.needsAddress(service) && !ServiceKind.isHeadless(service) { try clusterAddresses(held) }
        if ServiceKind.needsNodePort(service) { try nodePorts(held) } else { try givenPorts(held) }
        if ServiceKind.needsHealthPort(service) { try healthPort(held) }
        let released = held.subtracting(Self.keys(of: service))
        effects += released.sorted().map { .delete($0) }
        if let old { effects += Self.objects(of: old, in: view) { released.contains($0) } }
    }

    /// The writes that free everything that a Service holds.
    static func release(_ service: JSON, in view: KVView) -> [Op] {
        let held = keys(of: service, in: view)
        return held.filter { view.get($0) != nil }.sorted().map { .delete($0) }
            + objects(of: service, in: view) { held.contains($0) }
    }

    /// Deletes the IPAddress objects of the released addresses. An object with a finalizer is left to the repair
    /// controller, which deletes it through the API.
    private static func objects(of service: JSON, in view: KVView, _ isReleased: (Key) -> Bool) -> [Op] {
        ServiceAddress.all(of: service).filter { isReleased(addressKey($0)) }.compactMap { address in
            let key = objectKey(address)
            guard let found = view.get(key),
                let object = StoredObject(found.value, revision: found.modRevision)?.tree(addressKind),
                ServiceAddress.service(of: object) == "\(service.namespace)/\(service.name)", object.finalizers.isEmpty
            else { return nil }
            return .delete(key)
        }
    }

    private func isFree(_ key: Key) -> Bool { !taken.contains(key) && view.get(key) == nil }

    private mutating func take(_ key: Key) {
        guard taken.insert(key).inserted else { return }
        guards.append(.absent(key))
        effects.append(.put(key, Self.owner(service)))
    }

    private func refusal(_ path: FieldPath, _ value: JSON?, _ detail: String) -> StatusError {
        var issues = Issues()
        issues.invalid(path, value, detail)
        let causes = issues.list.map { StatusCause(reason: $0.reason, message: $0.message, field: $0.field) }
        return Status.invalid(GroupVersionKind("", "v1", "Service"), service.name, causes)
    }

    /// A hash of the Service's name, which decides where the search for a free address or port begins.
    private func seed(_ salt: Int) -> UInt64 {
        let hash = FNV.hash("\(service.namespace)/\(service.name)/\(salt)".utf8)
        return hash ^ (hash >> 29)
    }
}

/// Addresses.
extension ServiceAllocation {
    private static let addressKind = GroupVersionKind("networking.k8s.io", "v1", "IPAddress")
    private static func objectKey(_ address: String) -> Key {
        StoreKey.object(.ipAddresses, namespace: nil, name: address)
    }

    /// Allocates or keeps one cluster IP for each of the Service's `ipFamilies`, in the same order.
    private mutating func clusterAddresses(_ held: Set<Key>) throws(StatusError) {
        var addresses = (service["spec", "clusterIPs"]?.elements ?? []).map { $0.string ?? "" }
        let families = (service["spec", "ipFamilies"]?.elements ?? []).compactMap {
            IPFamily(rawValue: $0.string ?? "")
        }
        for i in 0..<max(addresses.count, families.count, 1) {
            if i < addresses.count && !addresses[i].isEmpty {
                try keep(addresses[i], held)
            } else {
                let found = try free(families.indices.contains(i) ? families[i] : network.families.first ?? .v4)
                if i < addresses.count { addresses[i] = found } else { addresses.append(found) }
            }
        }
        service["spec", "clusterIPs"] = .array(addresses.map { .string($0) })
        if let first = addresses.first { service["spec", "clusterIP"] = .string(first) }
    }

    private mutating func free(_ family: IPFamily) throws(StatusError) -> String {
        let present = self
        let search = AddressSearch(
            entries: ServiceRanges(network, reader, view).entries.filter { $0.range.family == family }, seed: seed(0),
            isFree: { present.isFreeAddress($0) }, taken: { present.takenAddresses() })
        guard let free = search.run() else {
            throw Status.internalError(
                "failed to allocate a serviceIP for Service \(Go.quote(service.name)): range is full")
        }
        take(free.address, in: free.entry)
        return free.address
    }

    /// Takes the address that the client chose, unless the Service has it already.
    private mutating func keep(_ given: String, _ held: Set<Key>) throws(StatusError) {
        let number = IPAddress(given)
        let name = number?.description ?? given
        if held.contains(Self.addressKey(name)) { return }
        func refused(_ why: String) -> StatusError {
            refusal("spec.clusterIPs", service["spec", "clusterIPs"], "failed to allocate IP \(given): \(why)")
        }
        let entries = ServiceRanges(network, reader, view).entries
        let holders = entries.filter { entry in number.map { entry.range.contains($0) } ?? false }
        guard let number, let holder = holders.first else {
            throw refused("the provided network does not match the current range")
        }
        guard let entry = holders.first(where: { $0.contains(number) }) else {
            throw refused(
                "the provided IP (\(given)) is not in the valid range. The range of valid IPs is \(holder.range)")
        }
        guard isFreeAddress(name) else { throw refused("provided IP is already allocated") }
        take(name, in: entry)
    }

    /// Whether an address has neither an allocation record nor an IPAddress object. A user can reserve an address by
    /// creating only the object.
    private func isFreeAddress(_ address: String) -> Bool {
        isFree(Self.addressKey(address)) && view.get(Self.objectKey(address)) == nil
    }

    private func takenAddresses() -> [IPAddress] {
        var found: [IPAddress] = []
        for prefix in [Self.addresses, StoreKey.prefix(.ipAddresses)] {
            let start = prefix.utf8.count
            view.forEach(.prefix(Key(prefix))) { record in
                if let address = IPAddress(String(decoding: record.key.bytes[start...], as: UTF8.self)) {
                    found.append(address)
                }
                return true
            }
        }
        return found
    }

    private mutating func take(_ address: String, in entry: ServiceRanges.Entry) {
        take(Self.addressKey(address))
        guards.append(.absent(Self.objectKey(address)))
        if let condition = entry.condition { guards.append(condition) }
        var object = ServiceAddress.object(address, namespace: service.namespace, service: service.name)
        object["metadata", "uid"] = .string(Identity.uid())
        object["metadata", "creationTimestamp"] = .string(Timestamp.text(now))
        effects.append(.put(Self.objectKey(address), StoredObject.encode(object)))
    }
}

/// Ports.
extension ServiceAllocation {
    private mutating func nodePorts(_ held: Set<Key>) throws(StatusError) {
        guard var ports = service["spec", "ports"]?.array else { return }
        for i in ports.indices {
            let transport = ports[i]["protocol"]?.string ?? "TCP"
            if let given = ports[i]["nodePort"]?.int, given > 0 {
                try keepPort(given, transport, held, FieldPath("spec.ports")[i]["nodePort"])
            } else {
                // Uses one node port for both protocols of a port, as Kubernetes does, for example for DNS.
                let twin = ports.first {
                    $0["port"] == ports[i]["port"] && $0["protocol"] != ports[i]["protocol"]
                        && ($0["nodePort"]?.int ?? 0) > 0
                }
                ports[i]["nodePort"] = .int(try newPort(transport, preferred: twin?["nodePort"]?.int, salt: i + 1))
            }
        }
        service["spec", "ports"] = .array(ports)
    }

    /// Reserves the node ports that the client chose for a load balancer with `allocateLoadBalancerNodePorts: false`.
    private mutating func givenPorts(_ held: Set<Key>) throws(StatusError) {
        for (i, port) in (service["spec", "ports"]?.elements ?? []).enumerated() {
            guard let given = port["nodePort"]?.int, given > 0 else { continue }
            try keepPort(given, port["protocol"]?.string ?? "TCP", held, FieldPath("spec.ports")[i]["nodePort"])
        }
    }

    private mutating func keepPort(
        _ port: Int64, _ transport: String, _ held: Set<Key>, _ path: FieldPath
    )
        throws(StatusError)
    {
        let key = Self.portKey(port, transport)
        if held.contains(key) || taken.contains(key) { return }
        guard network.nodePorts.contains(port) else {
            let range = "\(network.nodePorts.lowerBound)-\(network.nodePorts.upperBound)"
            throw refusal(
                path, .int(port), "provided port is not in the valid range. The range of valid ports is \(range)")
        }
        guard isFree(key) else { throw refusal(path, .int(port), "provided port is already allocated") }
        take(key)
    }

    private mutating func newPort(_ transport: String, preferred: Int64?, salt: Int) throws(StatusError) -> Int64 {
        if let preferred, isFree(Self.portKey(preferred, transport)) {
            take(Self.portKey(preferred, transport))
            return preferred
        }
        let count = UInt64(network.nodePorts.count)
        let start = seed(salt)
        let band = min(max(16, count / 32), 128) < count ? min(max(16, count / 32), 128) : 0
        for step in 0..<count {
            // Tries the dynamic band first, and then the low band that is meant for explicit choices.
            let offset = step < count - band ? band + (start &+ step) % (count - band) : step - (count - band)
            let port = network.nodePorts.lowerBound + Int64(offset)
            let key = Self.portKey(port, transport)
            if isFree(key) {
                take(key)
                return port
            }
        }
        throw Status.internalError("failed to allocate a nodePort: range is full")
    }

    private mutating func healthPort(_ held: Set<Key>) throws(StatusError) {
        if let given = service["spec", "healthCheckNodePort"]?.int, given > 0 {
            return try keepPort(given, "TCP", held, "spec.healthCheckNodePort")
        }
        service["spec", "healthCheckNodePort"] = .int(try newPort("TCP", preferred: nil, salt: 0))
    }
}
