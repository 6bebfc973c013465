// Error responses of the JSON gateway. They have the format of etcd 3.4 and 3.5 (`error`, `code`, `message`), a
// superset of etcd 3.6's, so that clients of either version can read them.
import API
import NetGRPC

enum GatewayError {
    static let contentType = "application/json"

    /// The error response for a call that has sent nothing yet.
    static func answer(_ status: GRPCStatus) -> PlainAnswer {
        let json: JSON = .object([
            "error": .string(status.message), "code": .int(Int64(status.code.rawValue)),
            "message": .string(status.message)
        ])
        return PlainAnswer(status: httpStatus(status.code), contentType: contentType, body: json.serialized())
    }

    /// The error as the last JSON object of a stream, whose HTTP status has already been sent.
    static func streamTrailer(_ status: GRPCStatus) -> [UInt8] {
        let code = Int64(status.code.rawValue)
        let json: JSON = .object([
            "error": .object([
                "grpc_code": .int(code), "http_code": .int(Int64(httpStatus(status.code))), "code": .int(code),
                "message": .string(status.message)
            ])
        ])
        return json.serialized()
    }

    /// The HTTP status for a gRPC code, as `google.rpc.Code` defines it.
    static func httpStatus(_ code: GRPCCode) -> Int {
        switch code {
        case .ok: 200
        case .cancelled: 499
        case .invalidArgument, .failedPrecondition, .outOfRange: 400
        case .unauthenticated: 401
        case .permissionDenied: 403
        case .notFound: 404
        case .alreadyExists, .aborted: 409
        case .resourceExhausted: 429
        case .unknown, .internal, .dataLoss: 500
        case .unimplemented: 501
        case .unavailable: 503
        case .deadlineExceeded: 504
        }
    }
}
