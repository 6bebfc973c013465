// Messages in JSON and in protobuf, translated both ways. `SEED=n` begins with that seed.
import API
import Glibc
import KVGateway
import Protobuf
import Testing

/// Random messages of the table, as JSON.
private struct MessageMaker {
    var state: UInt64

    mutating func below(_ limit: Int) -> Int {
        state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return Int((state >> 33) % UInt64(limit))
    }

    /// Each field is there or not; what is there has no default value, so that it appears in the translation back.
    mutating func message(_ form: MessageDescriptor, depth: Int = 0) -> JSON {
        var object = JSONObject()
        for field in form.fields.sorted(by: { $0.number < $1.number }) where below(3) > 0 {
            if case .message = field.kind, depth > 3 { continue }
            guard field.isRepeated else {
                object[field.name] = value(field.kind, depth)
                continue
            }
            object[field.name] = .array((0...below(3)).map { _ in value(field.kind, depth) })
        }
        return .object(object)
    }

    private mutating func value(_ kind: MessageDescriptor.Kind, _ depth: Int) -> JSON {
        switch kind {
        case .bytes: .string(Base64.encode((0...below(9)).map { _ in UInt8(below(256)) }))
        case .string: .string("é\"\\\n" + String(below(1000)))
        case .bool: .bool(true)
        case .int64: .string(String([Int64.min, -1, Int64.max, Int64(1 + below(1000))][below(4)]))
        case .uint64: .string(String([UInt64.max, UInt64(1 + below(1000))][below(2)]))
        case .uint32: .int(Int64(1 + below(1 << 30)))
        case .enumeration(let names): .string(names[1 + below(names.count - 1)])
        case .message(let place): message(EtcdSchema.table.messages[place], depth: depth + 1)
        }
    }
}

@Suite struct GatewayCodecTests {
    private static let seeds: Range<Int> = {
        let first = getenv("SEED").flatMap { Int(String(cString: $0)) } ?? 1
        return first..<first + 200
    }()

    @Test func `every message comes back from protobuf as it was in JSON`() throws {
        for seed in Self.seeds {
            var maker = MessageMaker(state: UInt64(seed))
            for form in EtcdSchema.table.messages {
                let json = maker.message(form)
                let bytes = try EtcdSchema.table.bytes(json, form)
                let back = try JSON.parse(try EtcdSchema.table.text(bytes, form))
                #expect(back == json, "SEED=\(seed) \(form.name)")
            }
        }
    }

    @Test func `changed requests are refused with a reason or translated, whatever the bytes are`() throws {
        var (refused, taken) = (0, 0)
        for seed in Self.seeds {
            var maker = MessageMaker(state: UInt64(seed))
            let route = try #require(GatewayRoute.find(["/v3/kv/txn", "/v3/watch", "/v3/kv/range"][seed % 3]))
            var body = maker.message(route.request).serialized()
            for _ in 0...maker.below(3) where !body.isEmpty {
                body[maker.below(body.count)] = UInt8(maker.below(256))
            }
            do {
                for message in try route.messages(body) { _ = try EtcdSchema.table.text(message, route.request) }
                taken += 1
            } catch let error as GatewayRefusal {
                #expect(!error.message.isEmpty, "SEED=\(seed)")
                refused += 1
            }
        }
        #expect(refused > 0 && taken > 0)
    }

    private func range(_ json: String) throws -> [UInt8] {
        let route = try #require(GatewayRoute.find("/v3/kv/range"))
        return try #require(try route.messages(Array(json.utf8)).first)
    }

    @Test func `names of both styles, numbers as text and base64 of both alphabets mean the same`() throws {
        let plain = try range(#"{"key":"+/8=","range_end":"/w==","limit":5,"sort_order":"DESCEND"}"#)
        #expect(try range(#"{"key":"-_8","rangeEnd":"_w","limit":"5","sortOrder":2,"more":{}}"#) == plain)
        #expect(try range(#" {"key":"+/8=","range_end":"/w==","limit":5e0,"sort_order":2,"revision":null}x"#) == plain)
        #expect(try range("") == [])
    }

    @Test(arguments: [
        #"{"key":"#, "[]", #"{"key":5}"#, #"{"key":"!"}"#, #"{"limit":1.5}"#, #"{"limit":"x"}"#,
        #"{"limit":9223372036854775808}"#, #"{"sort_order":"UP"}"#, #"{"serializable":"true"}"#
    ]) func `a value of a wrong type is refused`(_ json: String) {
        #expect(throws: GatewayRefusal.self) { try range(json) }
    }

    @Test func `the body of a stream has several messages, and not too many`() throws {
        let route = try #require(GatewayRoute.find("/v3/lease/keepalive"))
        #expect(try route.messages(Array("{\"ID\":1} {\"ID\":\"2\"}\n".utf8)) == [[8, 1], [8, 2]])
        #expect(throws: GatewayRefusal.self) { try route.messages(Array(String(repeating: "{}", count: 1001).utf8)) }
    }
}
