// The Kubernetes DNS specification 1.1, record by record, and CoreDNS's choices where it leaves any.
import API
import DNSServer
import NetDNS
import Testing

@Suite struct ZoneTests {
    static func service(_ name: String, _ spec: JSON) -> JSON {
        ["metadata": ["name": .string(name), "namespace": "prod"], "spec": spec]
    }

    static func slice(_ name: String, _ endpoints: JSON, type: String = "IPv4") -> JSON {
        [
            "metadata": [
                "name": .string("\(name)-\(type)"), "namespace": "prod",
                "labels": ["kubernetes.io/service-name": .string(name)]
            ],
            "addressType": .string(type), "endpoints": endpoints,
            "ports": [["name": "sql", "port": 5432, "protocol": "TCP"]]
        ]
    }

    static let ports: JSON = [
        ["name": "http", "port": 80, "protocol": "TCP"], ["name": "admin", "port": 8080, "protocol": "TCP"]
    ]
    static let services = [
        service("web", ["clusterIP": "10.96.3.4", "clusterIPs": ["10.96.3.4", "fd00::34"], "ports": ports]),
        service("db", ["clusterIP": "None", "clusterIPs": ["None"]]), service("idle", ["clusterIP": "None"]),
        service("early", ["clusterIP": "None", "publishNotReadyAddresses": true]),
        service("out", ["type": "ExternalName", "externalName": "example.org"]),
        service("alias", ["type": "ExternalName", "externalName": "web.prod.svc.cluster.local"]),
        service("loop", ["type": "ExternalName", "externalName": "loop.prod.svc.cluster.local"]),
        service("number", ["type": "ExternalName", "externalName": "192.0.2.1"])
    ]
    static let slices = [
        slice(
            "db",
            [
                ["addresses": ["10.244.1.5"], "hostname": "db-0", "conditions": ["ready": true]],
                ["addresses": ["10.244.1.7"], "conditions": ["ready": true]],
                ["addresses": ["10.244.2.6"], "hostname": "db-2", "conditions": ["ready": false]]
            ]),
        slice("db", [["addresses": ["fd00:1::5"], "hostname": "db-0", "conditions": ["ready": true]]], type: "IPv6"),
        slice("early", [["addresses": ["10.244.3.3"], "conditions": ["ready": false]]]),
        slice("web", [["addresses": ["10.244.1.9"], "conditions": ["ready": true]]])
    ]

    static func zone() throws -> Zone {
        var zone = try #require(Zone(domain: "cluster.local", servers: ["10.96.0.10", "fd00:10:96::a"]))
        for service in services { zone.set(ServiceRecord(service), key: "prod/\(service.name)") }
        for slice in slices { zone.set(slice: SliceRecord(slice), replacing: nil, key: "prod/\(slice.name)") }
        return zone
    }

    func ask(_ name: String, _ type: UInt16 = DNSType.a) throws -> DNSResponse? {
        let question = DNSQuestion(name: try #require(DNSName(name)), type: type)
        var zone = try Self.zone()
        if case .answer(let response) = zone.answer(question) { return response }
        return nil
    }

    func data(_ name: String, _ type: UInt16 = DNSType.a) throws -> Set<DNSData>? {
        try ask(name, type).map { Set($0.answers.map(\.data)) }
    }

    func name(_ text: String) throws -> DNSName { try #require(DNSName(text)) }

    @Test func `the zone names its schema version and its server`() throws {
        #expect(try data("dns-version.cluster.local", DNSType.txt) == [.txt("1.1.0")])
        #expect(try data("cluster.local", DNSType.ns) == [.ns(try name("ns.dns.cluster.local"))])
        #expect(try data("ns.dns.cluster.local") == [.a([10, 96, 0, 10])])
        #expect(try data("ns.dns.cluster.local", DNSType.aaaa)?.count == 1)
        #expect(try ask("cluster.local", DNSType.soa)?.answers.count == 1)
    }

    @Test func `a service has its address of each family`() throws {
        #expect(try data("WEB.prod.svc.cluster.local") == [.a([10, 96, 3, 4])])
        #expect(
            try data("web.prod.svc.cluster.local", DNSType.aaaa) == [
                .aaaa([0xfd] + .init(repeating: 0, count: 14) + [0x34])
            ])
    }

    @Test func `a headless service has its ready endpoints, each also by its hostname or the one it was given`() throws
    {
        #expect(try data("db.prod.svc.cluster.local") == [.a([10, 244, 1, 5]), .a([10, 244, 1, 7])])
        #expect(try data("db-0.db.prod.svc.cluster.local") == [.a([10, 244, 1, 5])])
        #expect(try data("db-0.db.prod.svc.cluster.local", DNSType.aaaa)?.count == 1)
        #expect(try data("10-244-1-7.db.prod.svc.cluster.local") == [.a([10, 244, 1, 7])])
        #expect(try ask("db-2.db.prod.svc.cluster.local")?.code == DNSCode.nameError)
        #expect(try ask("idle.prod.svc.cluster.local")?.code == DNSCode.nameError)
        #expect(try data("early.prod.svc.cluster.local") == [.a([10, 244, 3, 3])])
    }

    @Test func `named ports have service records, with the addresses of their targets`() throws {
        let web = try name("web.prod.svc.cluster.local")
        let answer = try ask("_http._tcp.web.prod.svc.cluster.local", DNSType.srv)
        #expect(answer?.answers.map(\.data) == [.srv(priority: 0, weight: 100, port: 80, target: web)])
        #expect(answer?.additional.map(\.data).contains(.a([10, 96, 3, 4])) == true)
        #expect(try ask("_http._udp.web.prod.svc.cluster.local", DNSType.srv)?.code == DNSCode.nameError)
        let endpoints = try data("_sql._tcp.db.prod.svc.cluster.local", DNSType.srv)
        #expect(endpoints?.count == 2)
        #expect(
            endpoints?.contains(
                .srv(priority: 0, weight: 33, port: 5432, target: try name("db-0.db.prod.svc.cluster.local"))) == true)
    }

    @Test func `the service's own name has the records of all its ports`() throws {
        let ports = try ask("web.prod.svc.cluster.local", DNSType.srv)?.answers.compactMap { record -> UInt16? in
            if case .srv(_, 50, let port, _) = record.data { port } else { nil }
        }
        #expect(Set(ports ?? []) == [80, 8080])
        #expect(try ask("_tcp.web.prod.svc.cluster.local", DNSType.srv)?.code == DNSCode.noError)
    }

    @Test func `addresses have the names of services and of endpoints`() throws {
        #expect(try data("4.3.96.10.in-addr.arpa", DNSType.ptr) == [.ptr(try name("web.prod.svc.cluster.local"))])
        #expect(try data("5.1.244.10.in-addr.arpa", DNSType.ptr) == [.ptr(try name("db-0.db.prod.svc.cluster.local"))])
        #expect(
            try data("7.1.244.10.in-addr.arpa", DNSType.ptr) == [.ptr(try name("10-244-1-7.db.prod.svc.cluster.local"))]
        )
        #expect(try ask("6.2.244.10.in-addr.arpa", DNSType.ptr) == nil)
        #expect(try ask("9.1.244.10.in-addr.arpa", DNSType.ptr) == nil)
        let zeros = [String](repeating: "0", count: 23)
        let six = (["5"] + zeros + ["1", "0", "0", "0", "0", "0", "d", "f"]).joined(separator: ".")
        #expect(try data("\(six).ip6.arpa", DNSType.ptr) == [.ptr(try name("db-0.db.prod.svc.cluster.local"))])
    }

    @Test func `an endpoint that goes takes its reverse name along`() throws {
        var zone = try Self.zone()
        zone.set(slice: nil, replacing: SliceRecord(Self.slices[0]), key: "prod/\(Self.slices[0].name)")
        let question = DNSQuestion(name: try name("5.1.244.10.in-addr.arpa"), type: DNSType.ptr)
        let answer = zone.answer(question)
        #expect(answer == .notInZone)
    }

    @Test func `an external name is an alias that is followed, inside the zone and out of it`() throws {
        let alias = DNSData.cname(try name("example.org"))
        #expect(try data("out.prod.svc.cluster.local", DNSType.cname) == [alias])
        let question = DNSQuestion(name: try name("out.prod.svc.cluster.local"), type: DNSType.a)
        var zone = try Self.zone()
        guard case .alias(let aliases, let target) = zone.answer(question) else {
            Issue.record("the alias is not followed")
            return
        }
        #expect(aliases.map(\.data) == [alias])
        #expect(try target == name("example.org"))
        #expect(try data("alias.prod.svc.cluster.local")?.contains(.a([10, 96, 3, 4])) == true)
        #expect(try ask("loop.prod.svc.cluster.local")?.code == DNSCode.serverFailure)
        #expect(try ask("number.prod.svc.cluster.local")?.code == DNSCode.nameError)
    }

    @Test func `an unknown name does not exist, one without the type or with names below it has no data`() throws {
        #expect(try ask("nope.prod.svc.cluster.local")?.code == DNSCode.nameError)
        #expect(try ask("web.nope.svc.cluster.local")?.code == DNSCode.nameError)
        for name in [
            "prod.svc.cluster.local", "svc.cluster.local", "pod.cluster.local", "prod.pod.cluster.local",
            "dns.cluster.local"
        ] {
            let response = try ask(name)
            #expect(
                response?.code == DNSCode.noError && response?.answers == [] && response?.authority.count == 1,
                "\(name)")
        }
        #expect(try ask("example.org") == nil)
        #expect(try data("10-244-1-5.prod.pod.cluster.local") == [.a([10, 244, 1, 5])])
        #expect(try data("fd00-1--5.prod.pod.cluster.local", DNSType.aaaa)?.count == 1)
    }
}
