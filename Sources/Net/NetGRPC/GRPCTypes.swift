// The public value types of the gRPC module: status, metadata and settings. None of them holds a channel.
import NIOCore
import NIOHPACK
import NIOPosix
import NetPKI

/// Status codes of gRPC (names are the protocol's).
package enum GRPCCode: Int, Sendable {
    case ok = 0, cancelled, unknown, invalidArgument, deadlineExceeded, notFound, alreadyExists, permissionDenied
    case resourceExhausted, failedPrecondition, aborted, outOfRange, unimplemented, `internal`, unavailable, dataLoss,
        unauthenticated
}

/// How a call ended when it did not end with OK.
package struct GRPCStatus: Error, Sendable, Equatable, CustomStringConvertible {
    package var code: GRPCCode
    package var message: String
    /// False if the request certainly never reached the server, so that it may be repeated.
    package var mayHaveRun: Bool

    package init(_ code: GRPCCode, _ message: String = "", mayHaveRun: Bool = true) {
        self.code = code
        self.message = message
        self.mayHaveRun = mayHaveRun
    }

    package var description: String { "\(code): \(message)" }
}

/// Request or response metadata: lower-case names, in order.
package typealias GRPCMetadata = [(String, String)]

/// The address that a channel connects to.
package enum GRPCTarget: Sendable {
    case unix(path: String)
    case tcp(host: String, port: Int, tls: ClientTLS?)
}

/// Settings of a `GRPCChannel`.
package struct GRPCChannelConfiguration: Sendable {
    package var connectTimeout: TimeAmount = .seconds(5)
    /// The timeout of a unary call that has none of its own.
    package var callTimeout: TimeAmount = .seconds(10)
    package var messageBytesMax = 16 << 20
    /// The limit on the received bytes of one call that wait for their reader. Above it, reading stops.
    package var receiveBufferBytesMax = 1 << 20
    /// The HTTP/2 flow-control window of one stream.
    package var windowBytes = 1 << 20
    /// The limit on the HTTP/2 control frames of one connection in 30 seconds (grpc-go pings often).
    package var controlFramesMax = 100_000
    /// The interval of PINGs over TCP while calls are open; nil sends none. A dead peer is detected after this interval
    /// plus the PING timeout.
    package var pingInterval: TimeAmount? = .seconds(10)
    package var pingTimeout: TimeAmount = .seconds(10)
    /// Creates the name resolver for each dial, on the dial's event loop; nil selects the system's resolver.
    package var resolver: (@Sendable (any EventLoop) -> any Resolver & Sendable)?

    package init() {}
}
