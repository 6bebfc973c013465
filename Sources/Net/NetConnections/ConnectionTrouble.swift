// The reason for a failed connection in words, without the names of NIO's types and the wrappers around the cause.
import Glibc
import NIOCore
import NIOPosix

package func connectionTrouble(_ error: any Error) -> String {
    if let failure = error as? NIOConnectionError {
        return failure.connectionErrors.first.map { connectionTrouble($0.error) } ?? "cannot resolve \(failure.host)"
    }
    if let failure = error as? IOError { return String(cString: strerror(failure.errnoCode)) }
    if case .connectTimeout(let time)? = error as? ChannelError {
        return "no answer within \(time.nanoseconds / 1_000_000) ms"
    }
    return "\(error)"
}
