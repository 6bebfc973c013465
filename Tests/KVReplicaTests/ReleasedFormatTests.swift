// Data in the first released format can be read, and messages to its members use their format. The bytes are in
// `Tests/Data/Released/1`, whose README says how they were made; they are never regenerated.
import Glibc
import KVCore
import KVReplica
import Raft
import Testing

enum Released {
    /// The folder of the format.
    static let folder = "\(#filePath.split(separator: "/").dropLast(2).map { "/\($0)" }.joined())/Data/Released/1"

    /// The lines of a file: a name, then bytes in hexadecimal digits.
    static func bytes(_ name: String) throws -> [(name: String, bytes: [UInt8])] {
        let file = try #require(fopen("\(folder)/\(name)", "r"), "\(folder)/\(name)")
        defer { fclose(file) }
        var text: [UInt8] = []
        while case let byte = fgetc(file), byte != EOF { text.append(UInt8(truncatingIfNeeded: byte)) }
        return try String(decoding: text, as: UTF8.self).split(separator: "\n").filter { !$0.hasPrefix("#") }.map {
            let parts = $0.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            let digits = Array(try #require(parts.count == 2 ? parts[1] : nil, "\($0)").filter { $0 != " " })
            let bytes = try stride(from: 0, to: digits.count, by: 2).map { place in
                try #require(UInt8(String(digits[place...(place + 1)]), radix: 16))
            }
            return (String(parts[0]), bytes)
        }
    }

    static func digits(_ bytes: [UInt8]) -> String {
        bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }
}

@Suite struct ReleasedFormatTests {
    @Test func `each message of the released format is read, and written as its members read it`() throws {
        let known = Dictionary(uniqueKeysWithValues: try Released.bytes("frames.txt"))
        #expect(known.count == ReleasedFrames.messages.count + ReleasedFrames.commands.count)
        for (name, value) in ReleasedFrames.messages {
            let bytes = known[name]
            #expect(value.encode() == bytes, "\(name): \(Released.digits(value.encode()))")
            if let bytes { #expect(try PeerMessage(decoding: bytes) == value, "\(name)") }
        }
    }

    @Test func `each command of the released format is read, and written as its members read it`() throws {
        let known = Dictionary(uniqueKeysWithValues: try Released.bytes("frames.txt"))
        for (name, value) in ReleasedFrames.commands {
            let id = ProposalID(client: ClientID(rawValue: 1 << 63), serial: 300, settledBelow: 299)
            let proposal = EntryFormat.encode(ClientProposal(id: id, command: value))
            let entry = EntryFormat.entry(logTime: 123_456_789, proposal: proposal)
            let bytes = known["command \(name)"]
            #expect(entry == bytes, "command \(name): \(Released.digits(entry))")
            guard let bytes else { continue }
            var reader = ByteReader(bytes)
            #expect(try reader.byte() == EntryFormat.oldest && reader.signed() == 123_456_789)
            #expect(try EntryFormat.decode(&reader) == ClientProposal(id: id, command: value), "\(name)")
        }
    }

    @Test func `members greet each other as released ones do`() throws {
        let words: [UInt64] = [0x7465_726e_6b76_0001, 1, 300, 1, 1 << 63]
        let bytes = words.flatMap { word in (0..<8).map { UInt8(truncatingIfNeeded: word >> (8 * $0)) } }
        let hello = PeerHello(cluster: 300, from: PeerID(1), to: PeerID(1 << 63))
        #expect(hello.encode() == bytes)
        #expect(try PeerHello(decoding: bytes) == hello)
    }

    /// Recorded on connections between members of the released program.
    @Test func `recorded messages of released members are read, and encoded to the same bytes`() throws {
        let recorded = try Released.bytes("recorded.txt")
        #expect(recorded.count > 10)
        // The inquiry was a question to a running member. No disk holds one, and no supported release needs an answer.
        for (name, bytes) in recorded where name != "inquiry" {
            #expect(try PeerMessage(decoding: bytes).encode() == bytes, "\(name)")
        }
    }
}
