// The API server's single entry point for parsing JSON bytes into trees and serializing trees.
import API
import NIOCore

package enum Wire {
    /// Parses JSON; nil if it is invalid.
    package static func parse(_ buffer: ByteBuffer) -> JSON? {
        buffer.withUnsafeReadableBytes { parse(raw: $0) }
    }

    package static func parse(_ bytes: ArraySlice<UInt8>) -> JSON? {
        bytes.withUnsafeBytes { parse(raw: $0) }
    }

    /// Parses the stored JSON that `write` produces for each item. Equal parts of neighbouring trees are shared, which
    /// makes this faster than parsing them one by one.
    package static func parseEach<Item>(_ items: [Item], _ write: (Item, inout ByteBuffer) -> Void) -> [JSON?] {
        var buffer = ByteBuffer()
        let ends = items.map { item in
            write(item, &buffer)
            return buffer.writerIndex
        }
        return buffer.withUnsafeReadableBytes { JSON.parseSimilar($0, ends: ends) }
    }

    private static func parse(raw: UnsafeRawBufferPointer) -> JSON? {
        do { return try JSON.parse(raw) } catch { return nil }
    }

    package static func append(_ member: JSONObject.Member, to out: inout [UInt8]) {
        JSON.string(member.key).write(into: &out)
        out.append(UInt8(ascii: ":"))
        member.value.write(into: &out)
    }

    package static func buffer(_ tree: JSON) -> ByteBuffer { ByteBuffer(bytes: tree.serialized()) }
}
