// The DNS server with large Services and busy clients: prepared records, short answers, and turns among clients.
import API
import DNSServer
import NetDNS
import Testing

struct DNSGrowthTests {
    private static func question(_ name: String, _ type: UInt16) throws -> DNSQuestion {
        DNSQuestion(name: try #require(DNSName("\(name).prod.svc.cluster.local")), type: type)
    }

    @Test(arguments: 1...3) func `a zone that was asked between changes answers like a new one`(_ seed: UInt64) throws {
        var dice = SeededDice(state: seed)
        let empty = try #require(Zone(domain: "cluster.local"))
        var (zone, neverAsked) = (empty, empty)
        var slices: [String: SliceRecord] = [:]
        let specs: [JSON] = [
            ["clusterIP": "None"], ["clusterIP": "None", "publishNotReadyAddresses": true],
            ["clusterIP": "10.96.0.5", "ports": ZoneTests.ports]
        ]
        let questions = try ["a", "b", "h1.a", "_tcp.b", "_sql._tcp.a", "_http._tcp.b"].flatMap { name in
            try [DNSType.a, DNSType.srv].map { try Self.question(name, $0) }
        }
        var records = 0
        for step in 0..<60 {
            let (name, key) = (["a", "b"][dice.roll(2)], "prod/slice-\(dice.roll(3))")
            if dice.roll(3) == 0 {
                let service = dice.roll(5) == 0 ? nil : ServiceRecord(ZoneTests.service(name, specs[dice.roll(3)]))
                zone.set(service, key: "prod/\(name)")
                neverAsked.set(service, key: "prod/\(name)")
            } else {
                let endpoints = (0..<dice.roll(4)).map { _ -> JSON in
                    [
                        "addresses": [.string("10.244.0.\(dice.roll(9))")], "hostname": .string("h\(dice.roll(3))"),
                        "conditions": ["ready": .bool(dice.roll(3) > 0)]
                    ]
                }
                let slice = dice.roll(5) == 0 ? nil : SliceRecord(ZoneTests.slice(name, .array(endpoints)))
                zone.set(slice: slice, replacing: slices[key], key: key)
                neverAsked.set(slice: slice, replacing: slices[key], key: key)
                slices[key] = slice
            }
            for question in questions {
                var fresh = neverAsked
                let (found, expected) = (zone.answer(question), fresh.answer(question))
                try #require(found == expected, "step \(step), \(question.name)")
                if case .answer(let response) = found { records += response.answers.count }
            }
        }
        #expect(records > 0)
    }

    @Test(arguments: [DNSType.a, DNSType.srv], [512, 1232])
    func `a short answer has only the first of the rotated records, and is truncated`(
        _ type: UInt16, _ bytesMax: Int
    ) throws {
        var zone = try #require(Zone(domain: "cluster.local"))
        let endpoints = (0..<200).map { ["addresses": [.string("10.244.0.\($0)")]] as JSON }
        zone.set(ServiceRecord(ZoneTests.service("many", ["clusterIP": "None"])), key: "prod/many")
        zone.set(slice: SliceRecord(ZoneTests.slice("many", .array(endpoints))), replacing: nil, key: "prod/many")
        let question = try Self.question("many", type)
        guard case .answer(let whole) = zone.answer(question, rotateBy: 190),
            case .answer(let short) = zone.answer(question, rotateBy: 190, bytesMax: bytesMax)
        else { return #expect(Bool(false), "the zone has no answer") }
        #expect(Set(whole.answers).count == 200 && short.answers.count == bytesMax / 16)
        #expect(whole.answers.starts(with: short.answers))
        let bytes = short.encoded(for: try DNSQuery(decoding: encodeDNSQuery(id: 1, question)), bytesMax: bytesMax)
        #expect(bytes.count <= bytesMax && bytes.count > bytesMax * 3 / 4 && bytes[2] & 2 != 0)
    }

    @Test func `a client that floods the queue leaves room for another, which waits for one of its items`() {
        var queue = FairQueue<Int>(limit: 100)
        let accepted = (0..<1000).count { queue.add($0, from: "busy") }
        let isAdded = queue.add(-1, from: "quiet")
        var order: [Int] = []
        while let item = queue.take() { order.append(item) }
        #expect(accepted == 50 && isAdded && order == [0, -1] + Array(1..<50))
        let acceptedAgain = (0..<1000).count { queue.add($0, from: "busy") }
        #expect(acceptedAgain == 50)
    }
}
