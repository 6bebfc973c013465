// Reads single fields of a stored object, such as `spec`, the labels or one annotation, without parsing the rest. It
// relies on `encode`, which writes all stored JSON without spaces between tokens. Corrupt JSON gives nil and never
// traps.
import API
import KVCore
import NIOCore

extension StoredObject {
    /// The JSON text of a top-level member other than `metadata`, such as `spec`.
    /// Here and below, `text` gives the uncompressed bytes and the offset of the JSON in them. `metadataStart` and
    /// `metadataEnd` are relative to that offset.
    package func member(_ name: StaticString) -> ArraySlice<UInt8>? {
        let (bytes, start) = text
        return Self.value(of: name, after: start + metadataEnd, in: bytes).map { Self.text(ofValueAt: $0, in: bytes) }
    }

    /// The labels, read from the metadata alone.
    package var labels: [String: String] {
        let (bytes, start) = text
        let offset = Self.value(of: "labels", after: start + Self.metadataStart, in: bytes)
        return offset.flatMap { Wire.parse(Self.text(ofValueAt: $0, in: bytes)) }?.stringMap ?? [:]
    }

    /// The metadata as a tree, with the resourceVersion and without `managedFields`, which are often most of its text.
    package var metadataWithoutManagers: JSON? {
        let (bytes, start) = text
        let (first, splice): (Int, Int) = (start + Self.metadataStart, start + resourceVersionOffset)
        // `encode` writes `managedFields` last.
        let managers: Int? = Self.value(of: "managedFields", after: first, in: bytes)
        let end: Int = managers.map { $0 - #","managedFields":"#.utf8.count } ?? start + metadataEnd - 1
        guard splice <= end else { return nil }
        var buffer: ByteBuffer = ByteBuffer()
        buffer.reserveCapacity(end - first + Self.spliceBytesMax)
        buffer.writeBytes(bytes[first..<splice])
        buffer.writeStaticString(",\"resourceVersion\":\"")
        buffer.writeDecimal(revision.rawValue)
        buffer.writeStaticString("\"")
        buffer.writeBytes(bytes[splice..<end])
        buffer.writeStaticString("}")
        return Wire.parse(buffer)
    }

    /// The object's `spec.nodeName`; empty if it has none.
    package var nodeName: String {
        let (bytes, start) = text
        let offset = Self.value(of: "spec", after: start + metadataEnd, in: bytes)
            .flatMap { Self.value(of: "nodeName", after: $0, in: bytes) }
        return offset.flatMap { Wire.parse(Self.text(ofValueAt: $0, in: bytes)) }?.string ?? ""
    }

    private static func text(ofValueAt start: Int, in bytes: [UInt8]) -> ArraySlice<UInt8> {
        bytes[start..<end(ofValueAt: start, in: bytes)]
    }

    /// Returns the offset of the value of the member `name`. The search begins at `start`, which must be the offset of
    /// the object's opening brace or of a comma between its members.
    static func value(of name: StaticString, after start: Int, in bytes: [UInt8]) -> Int? {
        let nameBytes = UnsafeBufferPointer(start: name.utf8Start, count: name.utf8CodeUnitCount)
        var at = start
        while let value = nextValue(after: at, in: bytes) {
            // Between `at` and `value` are the separator and a quote, the name, and then a quote and a colon.
            if value - at == nameBytes.count + 4, bytes[(at + 2)..<(value - 2)].elementsEqual(nameBytes) {
                return value
            }
            at = end(ofValueAt: value, in: bytes)
        }
        return nil
    }

    /// The offset of the value of the member that follows the brace or comma at `at`; nil if no member follows.
    static func nextValue(after at: Int, in bytes: [UInt8]) -> Int? {
        guard at + 1 < bytes.count, bytes[at] == UInt8(ascii: ",") || bytes[at] == UInt8(ascii: "{"),
            bytes[at + 1] == UInt8(ascii: "\"")
        else { return nil }
        let keyEnd = end(ofValueAt: at + 1, in: bytes)
        return keyEnd < bytes.count && bytes[keyEnd] == UInt8(ascii: ":") ? keyEnd + 1 : nil
    }

    /// The offset after the value that begins at `start`, or the end of the text if the value is incomplete.
    static func end(ofValueAt start: Int, in bytes: [UInt8]) -> Int {
        bytes.withUnsafeBufferPointer { bytes in
            var at = start
            var depth = 0
            while at < bytes.count {
                switch bytes[at] {
                case UInt8(ascii: "\""):
                    at += 1
                    while at < bytes.count, bytes[at] != UInt8(ascii: "\"") {
                        at += bytes[at] == UInt8(ascii: "\\") ? 2 : 1
                    }
                    if depth == 0 { return min(at + 1, bytes.count) }
                case UInt8(ascii: "{"), UInt8(ascii: "["): depth += 1
                case UInt8(ascii: "}"), UInt8(ascii: "]"):
                    if depth <= 1 { return depth == 1 ? at + 1 : at }
                    depth -= 1
                case UInt8(ascii: ",") where depth == 0: return at
                default: break
                }
                at += 1
            }
            return bytes.count
        }
    }

    /// The value of one annotation, read from the metadata alone.
    func annotation(_ name: String) -> String? {
        let (bytes, start) = text
        let offset = Self.value(of: "annotations", after: start + Self.metadataStart, in: bytes)
        return offset.flatMap { Wire.parse(Self.text(ofValueAt: $0, in: bytes)) }?[name]?.string
    }
}
