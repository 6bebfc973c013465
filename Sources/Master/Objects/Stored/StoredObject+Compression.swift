// Stored values with compressed JSON. Definitions of custom resources are large, mostly prose, and rarely read: a
// compressed one takes about an eighth of the space in memory, in the log and on disk. Members that are older than the
// format cannot read it, so it is written only once the store allows it. Damaged JSON is expanded to zeros, which no
// reader takes for an object. No I/O.
import CDeflate
import KVCore

extension StoredObject {
    /// The format and the size of the JSON (4 bytes LE); the header of an uncompressed value follows.
    static let compressedHeaderBytes = 5
    /// The size from which JSON is compressed; smaller values are not worth the time.
    private static let compressedTextBytesMin = 2 << 10
    /// Bounds the memory that a damaged value can ask for.
    static let compressedTextBytesMax = 16 << 20

    var isCompressed: Bool { bytes[0] == Self.compressedFormat }

    /// The JSON, and where it begins in these bytes.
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

    /// The same value with compressed JSON, if that makes it smaller.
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
