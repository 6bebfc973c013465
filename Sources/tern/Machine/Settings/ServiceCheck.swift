// Lets a command find a wrong flag before it writes the settings of a service. The flags themselves are declared
// above the libraries, beside the services.
import Operations

package struct ServiceCheck: Sendable {
    private let body: @Sendable (ServiceFlags.Role, [String]) throws -> Void

    package init(_ body: @escaping @Sendable (ServiceFlags.Role, [String]) throws -> Void) { self.body = body }

    /// Throws unless the service would take these flags.
    package func require(_ role: ServiceFlags.Role, _ flags: [String]) throws { try body(role, flags) }
}

extension ServiceFlags {
    /// The flags that masters and workers of a new cluster get. With this limit, a pod that leaks threads fails long
    /// before the machine runs out of PIDs.
    package static let podLimitsOfNewCluster: [String] = ["--seccomp-default", "--pod-max-pids", "8192"]
}
