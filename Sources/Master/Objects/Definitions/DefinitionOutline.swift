// Parses a stored CRD without its schemas, which are most of its size. The list of served kinds reads every changed
// CRD, but needs the schemas only when a client uses the kind. No I/O.
import API
import Glibc

enum DefinitionOutline {
    /// The bytes that begin a schema. A plain search finds them reliably, because stored JSON has no spaces between
    /// tokens and quotes within strings are escaped.
    private static let mark = Array("\"openAPIV3Schema\":{".utf8)

    /// Parses the CRD with each schema replaced by a number. Equal schemas get equal numbers.
    static func tree(_ stored: StoredObject) -> JSON? {
        let (bytes, start) = stored.text
        var short: [UInt8] = []
        var schemas: [ArraySlice<UInt8>] = []
        var at = start
        while let found = next(in: bytes, from: at) {
            let schema = found + mark.count - 1
            let end = StoredObject.end(ofValueAt: schema, in: bytes)
            let text = bytes[schema..<end]
            let number = schemas.firstIndex { $0.elementsEqual(text) } ?? schemas.count
            if number == schemas.count { schemas.append(text) }
            short += bytes[at..<schema]
            short += Array("\(number)".utf8)
            at = end
        }
        short += bytes[at...]
        return Wire.parse(short[...])
    }

    /// Returns the offset of the next `mark`. For speed, it searches for the mark's `V`, which is rare in descriptions,
    /// and only then compares the other bytes.
    private static func next(in bytes: [UInt8], from start: Int) -> Int? {
        let rare = 8
        return bytes.withUnsafeBytes { raw -> Int? in
            var at = start + rare
            while let base = raw.baseAddress, at < raw.count,
                let found = memchr(base + at, Int32(mark[rare]), raw.count - at)
            {
                let place = UnsafeRawPointer(found) - base
                let first = place - rare
                if first + mark.count <= raw.count, memcmp(base + first, mark, mark.count) == 0 { return first }
                at = place + 1
            }
            return nil
        }
    }
}
