// The storage format with compressed JSON, for CustomResourceDefinitions. They are large, mostly prose and rarely read,
// and compression shrinks them to about an eighth in memory, in the log and on disk. Older members cannot read the
// format, so it is written only once the store allows it. Corrupt data expands to zero bytes, which never parse as an
// object. No I/O.
import CDeflate
import KVCore

extension StoredObject {
    /// The size of the header: the format (1 byte) and the JSON's uncompressed size (4 bytes, little-endian). The
    /// header of the uncompressed value follows it.
    static let compressedHeaderBytes = 5
    /// The size from which JSON is compressed; smaller values are not worth the time.
    private static let compressedTextBytesMin = 2 << 10
    /// The maximum uncompressed size, which keeps a corrupt header from causing a huge allocation.
    static let compressedTextBytesMax = 16 << 20

    var isCompressed: Bool { bytes[0] == Self.compressedFormat }

    /// The bytes that contain the uncompressed JSON, and the offset at which it begins.
    var text: (bytes: [UInt8], start: Int) { isCompressed ? (expanded, 0) : (bytes, start) }

    private var expanded: [UInt8] {
        [UInt8](unsafeUninitializedCapacity: textBytes) { room, count in
            let code = bytes[start...].withUnsafeBufferPointer { packed in
                tern_expand(packed.baseAddress, packed.count, room.baseAddress, textBytes)
            }
            if code != 0 { room.initialize(repeating: 0) }
            count = textBytes
        }
    }

    /// Returns the value with its JSON compressed, or unchanged if compression does not make it smaller.
    package static func compressed(_ value: [UInt8]) -> [UInt8] {
        guard let object = StoredObject(value, revision: .zero), !object.isCompressed,
            (compressedTextBytesMin...compressedTextBytesMax).contains(object.textBytes)
        else { return value }
        let headEnd = compressedHeaderBytes + object.start
        let room = headEnd + tern_compressed_size_max(object.textBytes)
        var isWhole = false
        let made = [UInt8](unsafeUninitializedCapacity: room) { out, count in
            _ = out[compressedHeaderBytes..<headEnd].initialize(from: value[..<object.start])
            let size = value[object.start...].withUnsafeBufferPointer { text in
                tern_compress(text.baseAddress, text.count, out.baseAddress.map { $0 + headEnd }, room - headEnd)
            }
            out[0] = compressedFormat
            for place in 0..<4 { out[1 + place] = UInt8(truncatingIfNeeded: object.textBytes >> (8 * place)) }
            isWhole = size > 0
            count = headEnd + max(0, size)
        }
        return isWhole && made.count < value.count ? made : value
    }

    /// Whether two values contain the same object, compressed or not.
    package static func areSame(_ left: [UInt8], _ right: [UInt8]) -> Bool {
        if left == right { return true }
        guard left.first == compressedFormat || right.first == compressedFormat,
            let one = StoredObject(left, revision: .zero), let other = StoredObject(right, revision: .zero),
            one.textBytes == other.textBytes, one.version == other.version
        else { return false }
        let (text, otherText) = (one.text, other.text)
        return text.bytes[text.start...] == otherText.bytes[otherText.start...]
    }
}
