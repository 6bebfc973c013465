// A master in place of a bare kube-apiserver, for test suites. It creates none of Tern's own objects and schedules
// nothing. No flag of `tern master` selects it.
import Controllers
import NetPKI
import Synchronization

package final class StandIn: Sendable {
    /// The name under which the master still presents the cluster's certificate, to its own controllers.
    package static let internalName: String = "kubernetes"
    /// The API's certificate for all other clients.
    package let certificate: TLSIdentity
    /// Suites begin as soon as the server is healthy, so it serves only when the default objects exist.
    package let isBootstrapped: Atomic<Bool> = Atomic(false)

    package init(certificate: TLSIdentity) { self.certificate = certificate }
}

extension MasterConfiguration {
    /// Only the API's port stays open, so that any number of such masters can share an address.
    package mutating func use(_ standIn: StandIn, controllers words: [String]) throws {
        self.standIn = standIn
        (peerPort, etcdPort, controllerManagerPort, schedulerPort) = (0, 0, 0, 0)
        controllers.choice = try ControllerChoice(only: words)
    }
}
