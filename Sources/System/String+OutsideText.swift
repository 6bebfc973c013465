// Text on its way in from a file that a person saved, and out to a terminal.

extension String {
    /// Decodes UTF-8, or UTF-16 with a byte order mark. The mark is dropped.
    package init(savedText bytes: [UInt8]) {
        let isBigEndian: Bool = bytes.starts(with: [0xFE, 0xFF])
        guard isBigEndian || bytes.starts(with: [0xFF, 0xFE]) else {
            self.init(decoding: bytes.dropFirst(bytes.starts(with: [0xEF, 0xBB, 0xBF]) ? 3 : 0), as: UTF8.self)
            return
        }
        let units: [UInt16] = stride(from: 2, to: bytes.count - 1, by: 2).map { (index: Int) -> UInt16 in
            let unit: UInt16 = UInt16(bytes[index]) << 8 | UInt16(bytes[index + 1])
            return isBigEndian ? unit : unit.byteSwapped
        }
        self.init(decoding: units, as: UTF16.self)
    }

    /// The text with escapes for the characters that break a line or command a terminal.
    package var escapingControls: String {
        var result: String = ""
        for scalar in unicodeScalars {
            if scalar.properties.generalCategory == .control || scalar.properties.isBidiControl {
                result += scalar.escaped(asASCII: true)
            } else {
                result.unicodeScalars.append(scalar)
            }
        }
        return result
    }
}
