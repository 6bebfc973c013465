// The command line that envtest gives to etcd or kube-apiserver. No I/O.
import API

package struct EnvtestError: Error, Equatable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

package struct GoFlags: Sendable {
    private var flags: [(name: String, value: String)] = []

    /// Reads `--name=value`, `--name value`, and `--name` for true. Envtest's templates also yield empty words.
    package init(_ words: [String]) throws(EnvtestError) {
        var rest = words.filter { !$0.isEmpty }[...]
        while let word = rest.popFirst() {
            let bytes = word.utf8.drop { $0 == UInt8(ascii: "-") }
            let name = bytes.prefix { $0 != UInt8(ascii: "=") }
            guard word.hasPrefix(bytes: "-"), !name.isEmpty else { throw EnvtestError("'\(word)' is not a flag") }
            var value = String(decoding: bytes.dropFirst(name.count + 1), as: UTF8.self)
            if name.count == bytes.count {
                value = rest.first?.hasPrefix(bytes: "-") == false ? rest.removeFirst() : "true"
            }
            flags.append((String(decoding: name, as: UTF8.self), value))
        }
        flags.removeAll { $0.value.isEmpty }
    }

    /// Each flag as `--name=value`.
    package var words: [String] { flags.map { "--\($0.name)=\($0.value)" } }

    /// The last value of a flag.
    subscript(name: String) -> String? { flags.last { $0.name == name }?.value }

    /// Removes a flag, and returns its last value.
    mutating func take(_ name: String) -> String? {
        defer { flags.removeAll { $0.name == name } }
        return self[name]
    }

    mutating func require(_ name: String) throws(EnvtestError) -> String {
        guard let value = take(name) else { throw EnvtestError("--\(name) is missing") }
        return value
    }

    mutating func setDefault(_ name: String, _ value: String) { if self[name] == nil { flags.append((name, value)) } }
}
