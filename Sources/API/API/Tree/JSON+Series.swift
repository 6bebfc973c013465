// Parses JSON values that follow each other in one text, as in the body of a watch.

extension JSON {
    /// Parses the first value in `bytes` and removes it from them.
    package static func parseFirst(_ bytes: inout ArraySlice<UInt8>) throws(JSONError) -> JSON {
        let result = bytes.withUnsafeBytes { buffer -> Result<(value: JSON, end: Int), JSONError> in
            guard let base = buffer.baseAddress else {
                return .failure(JSONError(message: "unexpected end of JSON input", offset: 0))
            }
            var parser = JSONParser(base.assumingMemoryBound(to: UInt8.self), buffer.count)
            do throws(JSONError) { return .success(try parser.parseFirstValue()) } catch { return .failure(error) }
        }
        // `end` is the number of bytes up to the end of the value.
        let (value, end) = try result.get()
        bytes = bytes.dropFirst(end)
        return value
    }
}
