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

    /// The decompressed JSON. It is computed again on each access.
    private var expanded: [UInt8] {
        [UInt8](unsafeUninitializedCapacity: textBytes) { output, count in
            let code = bytes[start...].withUnsafeBufferPointer { input in
                tern_expand(input.baseAddress, input.count, output.baseAddress, textBytes)
            }
            if code != 0 { output.initialize(repeating: 0) }
            count = textBytes
        }
    }

    /// Returns the value with its JSON compressed, or unchanged if compression does not make it smaller.
    package static func compressed(_ value: [UInt8]) -> [UInt8] {
        guard let object = StoredObject(value, revision: .zero), !object.isCompressed,
            (compressedTextBytesMin...compressedTextBytesMax).contains(object.textBytes)
        else { return value }
        let headerEnd = compressedHeaderBytes + object.start
        let capacity = headerEnd + tern_compressed_size_max(object.textBytes)
        var didCompress = false
        let result = [UInt8](unsafeUninitializedCapacity: capacity) { out, count in
            _ = out[compressedHeaderBytes..<headerEnd].initialize(from: value[..<object.start])
            let size = value[object.start...].withUnsafeBufferPointer { text in
                tern_compress(
                    text.baseAddress, text.count, out.baseAddress.map { $0 + headerEnd }, capacity - headerEnd)
            }
            out[0] = compressedFormat
            for index in 0..<4 { out[1 + index] = UInt8(truncatingIfNeeded: object.textBytes >> (8 * index)) }
            didCompress = size > 0
            count = headerEnd + max(0, size)
        }
        return didCompress && result.count < value.count ? result : value
    }

    /// Whether two values contain the same object, compressed or not.
    package static func areSame(_ left: [UInt8], _ right: [UInt8]) -> Bool {
        if left == right { return true }
        guard left.first == compressedFormat || right.first == compressedFormat,
            let leftObject = StoredObject(left, revision: .zero),
            let rightObject = StoredObject(right, revision: .zero),
            leftObject.textBytes == rightObject.textBytes, leftObject.version == rightObject.version
        else { return false }
        let (leftText, rightText) = (leftObject.text, rightObject.text)
        return leftText.bytes[leftText.start...] == rightText.bytes[rightText.start...]
    }

    /// Like `areSame`, but members may stand in another order. `areEqual` compares the objects as they are served,
    /// which hides another stored version and defaults that are not stored yet; the sizes and versions show these.
    package static func haveSameContent(_ left: [UInt8], _ right: [UInt8], if areEqual: @autoclosure () -> Bool) -> Bool
    {
        guard let first = StoredObject(left, revision: .zero), let second = StoredObject(right, revision: .zero),
            first.textBytes == second.textBytes, first.version == second.version
        else { return false }
        return areSame(left, right) || areEqual()
    }
}
