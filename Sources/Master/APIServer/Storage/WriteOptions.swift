// Parses and validates the query parameters of every write: `dryRun`, `fieldManager` and `fieldValidation`. Errors
// match kube-apiserver's. No I/O.
import API
import Kinds
import Objects

struct WriteOptions {
    private static let managerBytesMax = 128

    /// The verb of the write. It selects the kind that errors name, such as `CreateOptions`.
    let verb: String

    private var kind: GroupVersionKind {
        let name =
            ["create": "CreateOptions", "update": "UpdateOptions", "patch": "PatchOptions"][verb] ?? "DeleteOptions"
        return GroupVersionKind("meta.k8s.io", "v1", name)
    }

    private func invalidOption(_ reason: String, _ message: String, _ field: String) -> StatusError {
        Status.invalid(kind, "", [StatusCause(reason: reason, message: message, field: field)])
    }

    func isDryRun(_ values: [String]) throws(StatusError) -> Bool {
        if values.isEmpty { return false }
        if values.allSatisfy({ $0 == "All" }) { return true }
        let quoted = values.map { Go.quote($0) }.joined(separator: ",")
        throw invalidOption(
            "FieldValueNotSupported", "Unsupported value: [\(quoted)]: supported values: \"All\"", "dryRun")
    }

    /// Rejects the `force` option, which only an apply may use.
    func checkForce(_ value: String?) throws(StatusError) {
        if value == nil { return }
        throw invalidOption("FieldValueForbidden", "Forbidden: may not be specified for non-apply patch", "force")
    }

    func fieldManager(_ value: String?) throws(StatusError) -> String {
        guard let value else { return "" }
        if value.utf8.count > Self.managerBytesMax {
            throw invalidOption("FieldValueTooLong", "Too long: may not be more than 128 bytes", "fieldManager")
        }
        var causes: [StatusCause] = []
        var offset = 0
        for scalar in value.unicodeScalars {
            if !scalar.isPrintable {
                let digits = String(scalar.value, radix: 16, uppercase: true)
                let name = "U+" + String(repeating: "0", count: max(0, 4 - digits.count)) + digits
                let message = "Invalid value: \(Go.quote(value)): invalid character \(name) (at position \(offset))"
                causes.append(StatusCause(reason: "FieldValueInvalid", message: message, field: "fieldManager"))
            }
            offset += scalar.utf8.count
        }
        if causes.isEmpty { return value }
        throw Status.invalid(kind, "", causes)
    }

    func missingManagerError() -> StatusError {
        invalidOption("FieldValueRequired", "Required value: is required for apply patch", "fieldManager")
    }

    /// The default field manager: the name of the client program, which is the printable ASCII of its User-Agent before
    /// the first `/`.
    static func manager(userAgent: String?) -> String {
        let program = (userAgent ?? "").utf8.prefix { $0 != UInt8(ascii: "/") }.filter { $0 >= 0x20 && $0 < 0x7f }
        return program.isEmpty ? "unknown" : String(decoding: program.prefix(managerBytesMax), as: UTF8.self)
    }

    func fieldValidation(_ value: String?) throws(StatusError) -> FieldValidation {
        guard let value, !value.isEmpty else { return .warn }
        if let validation = FieldValidation(rawValue: value) { return validation }
        throw invalidOption(
            "FieldValueNotSupported",
            "Unsupported value: \(Go.quote(value)): supported values: \"\", \"Ignore\", \"Strict\", \"Warn\"",
            "fieldValidation")
    }
}
