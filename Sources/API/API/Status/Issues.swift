// Collects the causes of a 422 response. Each message has upstream's format: the type of the error, the value (strings
// quoted, structures as JSON) and a detail. Paths look like `spec.containers[0].name`. It only lists errors; the caller
// decides whether to reject the request.

/// The path of a field in an error message.
package struct FieldPath: Sendable, Hashable, ExpressibleByStringLiteral {
    package let text: String
    package init(_ text: String) { self.text = text }
    package init(stringLiteral value: String) { text = value }
    package static let root = FieldPath("")

    package subscript(child: String) -> FieldPath { FieldPath(text.isEmpty ? child : "\(text).\(child)") }
    package subscript(index: Int) -> FieldPath { FieldPath("\(text)[\(index)]") }
    /// The path of a map entry: `labels[app]`.
    package func key(_ key: String) -> FieldPath { FieldPath("\(text)[\(key)]") }
}

/// The field errors that validation has found so far.
package struct Issues: Sendable {
    /// The errors, as the entries of a Status object's `details.causes`.
    package private(set) var list: [StatusCause] = []
    /// Errors beyond this size of their text are left out: each may quote a large value.
    private static let bytesMax: Int = 1 << 20
    private var bytes: Int = 0

    package init() {}
    package var isEmpty: Bool { list.isEmpty }

    package mutating func add(_ errors: [StatusCause]) {
        for error in errors where bytes <= Self.bytesMax {
            list.append(error)
            bytes += error.message.utf8.count + error.field.utf8.count
            guard bytes > Self.bytesMax else { continue }
            list.append(StatusCause(reason: "FieldValueTooMany", message: "further errors are left out", field: "[]"))
        }
    }

    package mutating func required(_ path: FieldPath, _ detail: String = "") {
        append("FieldValueRequired", "Required value", path, detail)
    }

    package mutating func forbidden(_ path: FieldPath, _ detail: String) {
        append("FieldValueForbidden", "Forbidden", path, detail)
    }

    package mutating func invalid(_ path: FieldPath, _ value: JSON?, _ detail: String) {
        append("FieldValueInvalid", "Invalid value: \((value ?? .null).messageText)", path, detail)
    }

    /// Reports one error for each detail, and so none for an empty list.
    package mutating func invalid(_ path: FieldPath, _ value: JSON?, _ details: [String]) {
        for detail in details { invalid(path, value, detail) }
    }

    package mutating func duplicate(_ path: FieldPath, _ value: JSON?, _ detail: String = "") {
        append("FieldValueDuplicate", "Duplicate value: \((value ?? .null).messageText)", path, detail)
    }

    package mutating func notFound(_ path: FieldPath, _ value: JSON?, _ detail: String = "") {
        append("FieldValueNotFound", "Not found: \((value ?? .null).messageText)", path, detail)
    }

    package mutating func unsupported(_ path: FieldPath, _ value: JSON?, _ supported: [String]) {
        let list = supported.map { JSON.string($0).messageText }.joined(separator: ", ")
        let detail = supported.isEmpty ? "" : "supported values: \(list)"
        append("FieldValueNotSupported", "Unsupported value: \((value ?? .null).messageText)", path, detail)
    }

    package mutating func internalError(_ path: FieldPath, _ detail: String) {
        append("InternalError", "Internal error", path, detail)
    }

    package mutating func tooLong(_ path: FieldPath, bytesMax: Int) {
        append("FieldValueTooLong", "Too long", path, "may not be more than \(bytesMax) bytes")
    }

    package mutating func tooMany(_ path: FieldPath, count: Int, max: Int) {
        append("FieldValueTooMany", "Too many: \(count)", path, "must have at most \(max) items")
    }

    private mutating func append(
        _ reason: String, _ makeMessage: @autoclosure () -> String, _ path: FieldPath, _ detail: String
    ) {
        guard bytes <= Self.bytesMax else { return }
        let message: String = makeMessage()
        let text = detail.isEmpty ? message : "\(message): \(detail)"
        // The root has an empty path, and is shown as `[]`.
        add([StatusCause(reason: reason, message: text, field: path.text.isEmpty ? "[]" : path.text)])
    }
}

// Checks that several kinds share.
extension Issues {
    package mutating func nonNegative(_ path: FieldPath, _ value: JSON?) {
        guard let number = value?.int, number < 0 else { return }
        invalid(path, value, "must be greater than or equal to 0")
    }

    /// Reports a port outside 1...65535. An absent port counts as 0, and so is reported.
    package mutating func port(_ path: FieldPath, _ value: JSON?) {
        let number = value?.int ?? 0
        if number < 1 || number > 65535 { invalid(path, .int(number), "must be between 1 and 65535, inclusive") }
    }

    /// Reports a value that is not among `supported`. An absent value is not reported.
    package mutating func oneOf(_ path: FieldPath, _ value: JSON?, _ supported: [String]) {
        guard let text = value?.string, !supported.contains(text) else { return }
        unsupported(path, value, supported)
    }

    package mutating func immutable(_ path: FieldPath, _ new: JSON?, _ old: JSON?) {
        if (new ?? .null) != (old ?? .null) { invalid(path, new, "field is immutable") }
    }
}

extension JSON {
    /// The value as upstream prints it in an error: strings quoted, the rest as compact JSON.
    package var messageText: String {
        if case .string(let value) = self { Go.quote(value) } else { text }
    }
}
