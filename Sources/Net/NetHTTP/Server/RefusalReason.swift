// The errors that the HTTP server answers itself, before a service sees the request. Each has one status and one
// message, in both HTTP versions.
import NIOHTTP1

/// The reason why the server refuses a request without passing it to the service.
enum RefusalReason: Sendable, Hashable {
    case bodyTooLarge(limitBytes: Int)
    case bodyTimedOut
    /// The memory budget for request bodies is used up.
    case bodyBudgetExceeded
    case headerTooLarge
    case badTarget
    case badVersion
    case malformed(String)

    /// Converts an error of the HTTP/1.1 decoder; nil if the connection should close without a response.
    init?(_ error: HTTPParserError) {
        switch error {
        case .headerOverflow: self = .headerTooLarge
        case .invalidEOFState, .closedConnection: return nil
        case .invalidVersion: self = .badVersion
        default: self = .malformed("\(error)")
        }
    }

    var status: Int {
        switch self {
        case .bodyTooLarge: 413
        case .bodyTimedOut: 408
        case .bodyBudgetExceeded: 429
        case .headerTooLarge: 431
        case .badTarget, .badVersion, .malformed: 400
        }
    }

    /// One sentence for the client.
    var message: String {
        switch self {
        case .bodyTooLarge(let limitBytes): "Request entity too large: limit is \(limitBytes)"
        case .bodyTimedOut: "the request was not complete in time"
        case .bodyBudgetExceeded: "Too many requests, please try again later."
        case .headerTooLarge: "the request header is too large"
        case .badTarget: "malformed request target or headers"
        case .badVersion: "unsupported HTTP version"
        case .malformed(let reason): "malformed HTTP request: \(reason)"
        }
    }
}

extension HTTPServerConfiguration {
    /// The error response for a refused request.
    func errorResponse(for reason: RefusalReason) -> HTTPServerResponse {
        errorResponder(HTTPServerError(status: reason.status, message: reason.message))
    }

    var bodyTooLarge: RefusalReason { .bodyTooLarge(limitBytes: requestBytesMax) }
}
