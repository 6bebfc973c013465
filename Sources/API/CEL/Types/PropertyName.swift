// Escapes property names for CEL: `a-b` becomes `a__dash__b`, and `namespace` becomes `__namespace__`.

package enum PropertyName {
    static let reserved: Set<String> = [
        "true", "false", "null", "in", "as", "break", "const", "continue", "else", "for", "function", "if", "import",
        "let", "loop", "package", "namespace", "return", "var", "void", "while"
    ]

    /// The identifier under which expressions refer to a property; nil if its name cannot be escaped.
    package static func escape(_ name: String) -> String? {
        guard let first = name.utf8.first, !first.isASCIIDigit else { return nil }
        if reserved.contains(name) { return "__\(name)__" }
        if name.utf8.allSatisfy({ $0.isASCIIAlphanumeric }) { return name }
        var escaped: [UInt8] = []
        let bytes = Array(name.utf8)
        var position = 0
        while position < bytes.count {
            let byte = bytes[position]
            position += 1
            switch byte {
            case UInt8(ascii: "_"):
                let isDoubled = position < bytes.count && bytes[position] == byte
                escaped += isDoubled ? Array("__underscores__".utf8) : [byte]
                position += isDoubled ? 1 : 0
            case UInt8(ascii: "."): escaped += Array("__dot__".utf8)
            case UInt8(ascii: "-"): escaped += Array("__dash__".utf8)
            case UInt8(ascii: "/"): escaped += Array("__slash__".utf8)
            case _ where byte.isASCIIAlphanumeric: escaped.append(byte)
            default: return nil
            }
        }
        return String(decoding: escaped, as: UTF8.self)
    }
}
