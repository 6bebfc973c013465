// Parses a stored CRD without its schemas, which are most of its size. The list of served kinds reads every changed
// CRD, but needs the schemas only when a client uses the kind. No I/O.
import API
import Glibc

enum DefinitionOutline {
    /// The bytes that begin a schema. A plain search finds them reliably, because stored JSON has no spaces between
    /// tokens and quotes within strings are escaped.
    private static let marker = Array("\"openAPIV3Schema\":{".utf8)

    /// Parses the CRD with each schema replaced by a number. Equal schemas get equal numbers.
    static func tree(_ stored: StoredObject) -> JSON? {
        let (bytes, start) = stored.text
        var outline: [UInt8] = []
        var schemas: [ArraySlice<UInt8>] = []
        var position = start
        while let match = nextMarker(in: bytes, from: position) {
            // The marker ends with the schema's opening brace.
            let schemaStart = match + marker.count - 1
            let end = StoredObject.end(ofValueAt: schemaStart, in: bytes)
            let text = bytes[schemaStart..<end]
            let number = schemas.firstIndex { $0.elementsEqual(text) } ?? schemas.count
            if number == schemas.count { schemas.append(text) }
            outline += bytes[position..<schemaStart]
            outline += Array("\(number)".utf8)
            position = end
        }
        outline += bytes[position...]
        return Wire.parse(outline[...])
    }

    /// Returns the offset of the next `marker`. For speed, it searches for the marker's `V`, which is rare in
    /// descriptions, and only then compares the other bytes.
    private static func nextMarker(in bytes: [UInt8], from start: Int) -> Int? {
        let rareByteIndex = 8
        return bytes.withUnsafeBytes { raw -> Int? in
            var position = start + rareByteIndex
            while let base = raw.baseAddress, position < raw.count,
                let match = memchr(base + position, Int32(marker[rareByteIndex]), raw.count - position)
            {
                let rareByteOffset = UnsafeRawPointer(match) - base
                let markerStart = rareByteOffset - rareByteIndex
                if markerStart + marker.count <= raw.count, memcmp(base + markerStart, marker, marker.count) == 0 {
                    return markerStart
                }
                position = rareByteOffset + 1
            }
            return nil
        }
    }
}
