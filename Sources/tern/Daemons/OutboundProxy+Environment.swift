// The proxy that the environment of this process names.
import Access
import Glibc

extension OutboundProxy {
    static let fromEnvironment = OutboundProxy { name in getenv(name).map { String(cString: $0) } }
}
