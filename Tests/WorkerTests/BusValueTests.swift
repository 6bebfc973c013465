// Values in messages of D-Bus: every value that can be written is read as it was, and no bytes make the reader crash.
import NodeHost
import Testing

private struct Seeded: RandomNumberGenerator {
    var state: UInt64
    mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        var z = state
        z = (z ^ (z >> 30)) &* 0xbf58_476d_1ce4_e5b9
        z = (z ^ (z >> 27)) &* 0x94d0_49bb_1331_11eb
        return z ^ (z >> 31)
    }
}

struct BusValueTests {
    private static let seeds: ClosedRange<UInt64> = 1...500

    /// A value of any type, nested at most `depth` deep.
    private static func value(_ type: BusType, _ depth: Int, _ random: inout Seeded) -> BusValue {
        func text() -> String {
            String(
                (0..<Int.random(in: 0...9, using: &random)).map { _ in "aä/. ".randomElement(using: &random) ?? "a" })
        }
        switch type {
        case .byte: return .byte(.random(in: 0...255, using: &random))
        case .bool: return .bool(.random(using: &random))
        case .int: return .int(.random(in: .min ... .max, using: &random))
        case .uint: return .uint(.random(in: 0 ... .max, using: &random))
        case .long: return .long(.random(in: 0 ... .max, using: &random))
        case .string: return .string(text())
        case .path: return .path(text())
        case .signature: return .signature(self.type(0, &random).text)
        case .file: return .file(.random(in: 0...9, using: &random))
        case .variant: return .variant(value(self.type(depth - 1, &random), depth - 1, &random))
        case .array(let element):
            let count = Int.random(in: 0...3, using: &random)
            return .array(element, (0..<count).map { _ in value(element, depth - 1, &random) })
        case .structure(let types): return .structure(types.map { value($0, depth - 1, &random) })
        }
    }

    private static func type(_ depth: Int, _ random: inout Seeded) -> BusType {
        let simple: [BusType] = [.byte, .bool, .int, .uint, .long, .string, .path, .signature, .file]
        guard depth > 0 else { return simple.randomElement(using: &random) ?? .byte }
        switch Int.random(in: 0..<6, using: &random) {
        case 0: return .array(type(depth - 1, &random))
        case 1: return .structure((0...Int.random(in: 0...2, using: &random)).map { _ in type(depth - 1, &random) })
        case 2: return .variant
        default: return simple.randomElement(using: &random) ?? .byte
        }
    }

    private static func message(_ random: inout Seeded) -> (BusMessage, [BusValue]) {
        let arguments = (0..<Int.random(in: 1...4, using: &random)).map { _ in value(type(4, &random), 4, &random) }
        return (BusMessage(.call, serial: 3, [.path: .path("/a"), .member: .string("B")], arguments), arguments)
    }

    @Test func `every value is read as it was written`() throws {
        for seed in Self.seeds {
            var random = Seeded(state: seed)
            let (message, arguments) = Self.message(&random)
            let read = try BusMessage(message.encoded)
            #expect(read == message, "seed \(seed)")
            #expect(try read.arguments() == arguments, "seed \(seed)")
            let signature = arguments.map(\.type.text).joined()
            #expect(try BusType.parse(signature) == arguments.map(\.type), "seed \(seed)")
        }
    }

    @Test func `changed bytes are read or refused, never more than there are`() {
        for seed in Self.seeds {
            var random = Seeded(state: seed)
            var bytes = Self.message(&random).0.encoded
            for _ in 0...Int.random(in: 0...3, using: &random) {
                bytes[Int.random(in: 16..<bytes.count, using: &random)] = .random(in: 0...255, using: &random)
            }
            do throws(BusError) { _ = try BusMessage(bytes).arguments() } catch {
                #expect(!error.description.isEmpty, "seed \(seed)")
            }
        }
    }

    /// As `busctl` sends them.
    @Test func `arrays and structures stand in the bytes as the specification says`() {
        let property = BusValue.structure([.string("A"), .variant(.long(7))])
        let list = BusValue.array(.structure([.string, .variant]), [property])
        let body: [UInt8] =
            [24, 0, 0, 0, 0, 0, 0, 0]  // bytes of the elements, then a gap
            + [1, 0, 0, 0, 65, 0, 1, 116, 0, 0, 0, 0, 0, 0, 0, 0] + [7, 0, 0, 0, 0, 0, 0, 0]
        #expect(list.type.text == "a(sv)")
        #expect(Array(BusMessage(.call, serial: 1, [:], [list]).encoded.suffix(body.count)) == body)
    }

    @Test(arguments: ["a", "(", "()", "(s", "z", "s)", String(repeating: "a", count: 200) + "s"])
    func `a signature without meaning is refused`(text: String) {
        #expect(throws: BusError.self) { try BusType.parse(text) }
    }
}
