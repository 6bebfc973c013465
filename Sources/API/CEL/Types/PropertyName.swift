// Escapes property names for CEL: `a-b` becomes `a__dash__b`, and `namespace` becomes `__namespace__`.

package enum PropertyName {
    static let reserved: Set<String> = [
        "true", "false", "null", "in", "as", "break", "const", "continue", "else", "for", "function", "if", "import",
        "let", "loop", "package", "namespace", "return", "var", "void", "while"
    ]

    /// The identifier under which expressions refer to a property; nil if its name cannot be escaped.
    package static func escape(_ name: String) -> String? {
        guard let first = name.utf8.first, !isDigit(first) else { return nil }
        if reserved.contains(name) { return "__\(name)__" }
        if name.utf8.allSatisfy({ isLetter($0) || isDigit($0) }) { return name }
        var out: [UInt8] = []
        let bytes = Array(name.utf8)
        var at = 0
        while at < bytes.count {
            let byte = bytes[at]
            at += 1
            switch byte {
            case UInt8(ascii: "_"):
                let isDoubled = at < bytes.count && bytes[at] == byte
                out += isDoubled ? Array("__underscores__".utf8) : [byte]
                at += isDoubled ? 1 : 0
            case UInt8(ascii: "."): out += Array("__dot__".utf8)
            case UInt8(ascii: "-"): out += Array("__dash__".utf8)
            case UInt8(ascii: "/"): out += Array("__slash__".utf8)
            case _ where isLetter(byte) || isDigit(byte): out.append(byte)
            default: return nil
            }
        }
        return String(decoding: out, as: UTF8.self)
    }

    private static func isDigit(_ byte: UInt8) -> Bool { byte &- UInt8(ascii: "0") < 10 }
    private static func isLetter(_ byte: UInt8) -> Bool { (byte | 0x20) &- UInt8(ascii: "a") < 26 }
}
