// The cluster's DNS zone, which is built from Services and EndpointSlices and answers queries. It follows the
// Kubernetes DNS specification 1.1.0, and CoreDNS where the specification leaves a choice. It answers only for names in
// the zone and for reverse lookups of its addresses. No I/O.
import NetDNS

/// The zone's answer to a question.
package enum ZoneAnswer: Hashable, Sendable {
    case answer(DNSResponse)
    /// The CNAME records lead to a name outside the zone, whose records the caller must resolve and append.
    case alias([DNSRecord], to: DNSName)
    /// The name is outside the zone: the server forwards the question.
    case notInZone
}

package struct Zone: Sendable {
    package static let secondsToLive: UInt32 = 5
    /// The maximum length of a chain of Services that are aliases of each other.
    static let aliasesMax = 8
    /// The size of an A record whose name is a pointer. Among the many records of one name, none is smaller.
    private static let recordBytesMin: Int = 16

    /// The cluster domain, such as `cluster.local`.
    let origin: DNSName
    /// The addresses of the zone's own server.
    let servers: [HostAddress]
    /// The Services by key, which is `namespace/name`.
    var services: [String: ServiceRecord] = [:]
    /// The records of the Services that were asked for since their last change, by key.
    var prepared: [String: ServiceNames] = [:]
    /// The EndpointSlices, by Service key and then by slice key.
    private var slices: [String: [String: SliceRecord]] = [:]
    /// The keys of the Services that have each cluster IP, for reverse lookups.
    private var serviceOfAddress: [HostAddress: [String]] = [:]
    /// Names of endpoints' addresses, for reverse lookups.
    private var namesOfAddress: [HostAddress: [ReverseName]] = [:]
    /// The number of Services in each namespace.
    private var namespaces: [String: Int] = [:]
    /// The serial number of the SOA record.
    private var serial: UInt32 = 1

    private struct ReverseName: Hashable, Comparable {
        var service: String
        var hostname: String
        /// Whether `hostname` is the pod's own, and not derived from its address.
        var isPodHostname: Bool
        static func < (left: Self, right: Self) -> Bool {
            (left.service, left.hostname) < (right.service, right.hostname)
        }
    }

    /// An empty zone for a domain such as "cluster.local"; nil if that is not a valid name.
    package init?(domain: String, servers: [String] = []) {
        guard let origin = DNSName(domain) else { return nil }
        self.origin = origin
        self.servers = servers.compactMap { HostAddress($0) }
    }

    // MARK: - Changes

    /// Sets the record of a Service, or removes it if `service` is nil.
    package mutating func set(_ service: ServiceRecord?, key: String) {
        change(services: [key]) { $0.replace(service, key: key) }
    }

    private mutating func replace(_ service: ServiceRecord?, key: String) {
        if let old = services.removeValue(forKey: key) {
            for address in old.clusterAddresses { serviceOfAddress[address]?.removeAll { $0 == key } }
            for address in old.clusterAddresses where serviceOfAddress[address]?.isEmpty == true {
                serviceOfAddress[address] = nil
            }
            namespaces[old.namespace] = namespaces[old.namespace].flatMap { $0 > 1 ? $0 - 1 : nil }
        }
        if let service {
            services[key] = service
            namespaces[service.namespace, default: 0] += 1
            for address in service.clusterAddresses { serviceOfAddress[address, default: []].append(key) }
        }
    }

    /// Replaces an EndpointSlice. `key` is its `namespace/name`; `slice` is nil if it was deleted.
    package mutating func set(slice: SliceRecord?, replacing old: SliceRecord?, key: String) {
        change(services: Set([old?.service, slice?.service].compactMap(\.self))) { zone in
            if let old { zone.slices[old.service]?[key] = nil }
            if let old, zone.slices[old.service]?.isEmpty == true { zone.slices[old.service] = nil }
            if let slice { zone.slices[slice.service, default: [:]][key] = slice }
        }
    }

    /// Applies a change to these services, and updates their reverse names and the serial number.
    private mutating func change(services keys: Set<String>, _ apply: (inout Zone) -> Void) {
        for key in keys { updateReverseNames(key, isAdded: false) }
        apply(&self)
        for key in keys { prepared[key] = nil }
        for key in keys { updateReverseNames(key, isAdded: true) }
        serial &+= 1
    }

    /// Adds a service's endpoints to the reverse names, or removes them.
    private mutating func updateReverseNames(_ key: String, isAdded: Bool) {
        guard let service = services[key] else { return }
        for (endpoint, _) in endpoints(of: service) where service.isHeadless || endpoint.hostname != nil {
            let name = ReverseName(service: key, hostname: endpoint.name, isPodHostname: endpoint.hostname != nil)
            if isAdded {
                namesOfAddress[endpoint.address, default: []].append(name)
            } else {
                namesOfAddress[endpoint.address]?.removeAll { $0 == name }
                if namesOfAddress[endpoint.address]?.isEmpty == true { namesOfAddress[endpoint.address] = nil }
            }
        }
    }

    /// Returns a Service's ready endpoints (all, with `publishNotReadyAddresses`), each with the ports of its slice.
    func endpoints(of service: ServiceRecord) -> [(endpoint: EndpointRecord, ports: [PortRecord])] {
        (slices[service.key] ?? [:]).sorted { $0.key < $1.key }.flatMap { slice in
            slice.value.endpoints.filter { $0.isReady || service.publishesNotReady }.map { ($0, slice.value.ports) }
        }
    }

    // MARK: - Answers

    /// Whether the answer depends on services or endpoints.
    package func dependsOnRecords(_ question: DNSQuestion) -> Bool {
        question.name.labels(below: origin) != nil || Self.reverseAddress(question.name) != nil
    }

    /// Answers a question. The records are rotated by `rotation`, for round-robin load balancing. Of those that
    /// cannot fit into `bytesMax`, most are left out; enough remain that the encoded response is marked as truncated.
    package mutating func answer(
        _ question: DNSQuestion, rotateBy rotation: Int = 0, bytesMax: Int = 65535
    ) -> ZoneAnswer {
        if let address = Self.reverseAddress(question.name) { return answerReverseLookup(question, address) }
        guard question.name.labels(below: origin) != nil else { return .notInZone }
        var (name, aliases): (DNSName, [DNSRecord]) = (question.name, [])
        // Follow CNAME records while they stay in the zone. `lookup` returns nil if the name does not exist.
        while let labels = name.labels(below: origin) {
            guard let records = lookup(labels) else {
                return .answer(negativeResponse(DNSCode.nameError, after: aliases))
            }
            let matching = records[question.type]
            if matching.isEmpty, case .cname(let target)? = records[DNSType.cname].first {
                guard aliases.count < Self.aliasesMax else {
                    return .answer(DNSResponse(code: DNSCode.serverFailure, answers: aliases))
                }
                aliases.append(record(name, .cname(target)))
                name = target
                continue
            }
            if matching.isEmpty { return .answer(negativeResponse(DNSCode.noError, after: aliases)) }
            let start = rotation % matching.count
            let count = min(matching.count, bytesMax / Self.recordBytesMin)
            let rotated = (start..<start + count).map { matching[$0 % matching.count] }
            let additional = count < matching.count ? [] : targets(of: matching)
            return .answer(DNSResponse(answers: aliases + rotated.map { record(name, $0) }, additional: additional))
        }
        return .alias(aliases, to: name)
    }

    private func record(_ name: DNSName, _ data: DNSData) -> DNSRecord {
        DNSRecord(name: name, secondsToLive: Self.secondsToLive, data: data)
    }

    /// Returns the address records of SRV and NS targets for the additional section, which saves the client a query.
    private mutating func targets(of records: [DNSData]) -> [DNSRecord] {
        var seen: Set<DNSName> = []
        return records.flatMap { data -> [DNSRecord] in
            let target: DNSName
            switch data {
            case .srv(_, _, _, let name), .ns(let name): target = name
            default: return []
            }
            guard seen.insert(target).inserted, let labels = target.labels(below: origin) else { return [] }
            let found = lookup(labels) ?? RecordSet()
            return (found[DNSType.a] + found[DNSType.aaaa]).map { record(target, $0) }
        }
    }

    /// The address that a name below `in-addr.arpa` or `ip6.arpa` stands for.
    static func reverseAddress(_ name: DNSName) -> HostAddress? {
        if let labels = DNSName("in-addr.arpa").flatMap({ name.labels(below: $0) }), labels.count == 4 {
            return HostAddress(labels.reversed().joined(separator: "."))
        }
        guard let labels = DNSName("ip6.arpa").flatMap({ name.labels(below: $0) }), labels.count == 32 else {
            return nil
        }
        let digits = labels.reversed().compactMap { $0.utf8.count == 1 ? UInt8($0, radix: 16) : nil }
        guard digits.count == 32 else { return nil }
        // Each label is one hexadecimal digit, so two of them make a byte.
        return HostAddress(bytes: (0..<16).map { (digits[2 * $0] << 4) | digits[2 * $0 + 1] })
    }

    /// Answers a reverse lookup. A cluster IP maps to its Service's name. An endpoint's address maps to its hostname
    /// or, if it has none, to its generated names in headless Services.
    private func answerReverseLookup(_ question: DNSQuestion, _ address: HostAddress) -> ZoneAnswer {
        let names: [[String]]
        if let key = serviceOfAddress[address]?.min(), let service = services[key] {
            names = [[service.name, service.namespace]]
        } else {
            let all = Set(namesOfAddress[address] ?? []).sorted()
            let podHostnames = all.filter(\.isPodHostname)
            names = (podHostnames.isEmpty ? all : podHostnames).compactMap { name in
                services[name.service].map { [name.hostname, $0.name, $0.namespace] }
            }
        }
        let targets = names.compactMap { DNSName(labels: $0 + ["svc"] + origin.labels) }
        // An address that the cluster does not know is left to the upstream servers.
        guard !targets.isEmpty else { return .notInZone }
        guard [DNSType.ptr, DNSType.any].contains(question.type) else {
            return .answer(negativeResponse(DNSCode.noError))
        }
        return .answer(DNSResponse(answers: targets.map { record(question.name, .ptr($0)) }))
    }

    /// A response without the requested records (NXDOMAIN or NODATA). Its SOA record lets clients cache it.
    private func negativeResponse(_ code: UInt8, after aliases: [DNSRecord] = []) -> DNSResponse {
        DNSResponse(code: code, answers: aliases, authority: [record(origin, soa)])
    }

    /// The zone's SOA record.
    var soa: DNSData {
        let primary = DNSName(labels: ["ns", "dns"] + origin.labels) ?? origin
        let mailbox = DNSName(labels: ["hostmaster"] + origin.labels) ?? origin
        return .soa(primary: primary, mailbox: mailbox, serial: serial, minimumSeconds: Self.secondsToLive)
    }

    func exists(namespace: String) -> Bool { namespaces[namespace] != nil }
}
