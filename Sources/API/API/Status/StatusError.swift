// The error type of all API requests.

/// An error that is a Kubernetes Status: what the API server refused, and why.
package struct StatusError: Error, Sendable, Hashable, CustomStringConvertible {
    /// The whole Status object.
    package var status: JSON
    /// Warnings that are sent to the client with the error.
    package var warnings: [String] = []
    /// Whether the request was certainly not executed, so that it may be sent to another server at once.
    package var isUnexecuted = false

    package init(status: JSON) { self.status = status }

    /// The HTTP code.
    package var code: Int { Int(status["code"]?.int ?? 500) }
    /// `NotFound`, `Conflict`, ...
    package var reason: String { status["reason"]?.string ?? "" }
    package var message: String { status["message"]?.string ?? "" }
    package var description: String { "\(reason) (\(code)): \(message)" }

    package var isNotFound: Bool { code == 404 }
    package var isConflict: Bool { code == 409 && reason == "Conflict" }
    package var isAlreadyExists: Bool { code == 409 && reason == "AlreadyExists" }
    /// Whether the revision of a watch or a continue token was compacted. The client must list again.
    package var isExpired: Bool { code == 410 }
    /// Whether the server cannot answer now, so that the same request may succeed later.
    package var isTransient: Bool { code == 429 || code >= 500 }
}
