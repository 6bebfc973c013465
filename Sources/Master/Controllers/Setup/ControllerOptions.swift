// The controllers' settings, with kube-controller-manager's flag names and Tern's defaults. The code that parses the
// flags validates them.

import API

/// The settings of one master's controllers.
package struct ControllerOptions: Sendable {
    /// The master's name, shown as holder of the Lease `kube-controller-manager`.
    package var identity: String
    package var nodeLifecycle = NodeLifecycleOptions()
    /// The `--cluster-cidr` and node mask size of each IP family, the primary one first. If empty, nodes get no pod
    /// CIDRs.
    package var podRanges = [PodRange()].compactMap(\.self)
    package var settings = ControllerSettings()
    /// Returns the names of the masters. Pods in kube-system with such a `nodeName` represent the master's components,
    /// and are not garbage-collected for lack of a Node.
    package var masters: @Sendable () -> Set<String> = { [] }
    /// The cluster's CA as PEM, which is published in every namespace. If empty, nothing is published.
    package var rootCA: String
    /// Everything that the API server serves, for namespace deletion and garbage collection.
    package var served: ServedResources
    /// Approves and signs kubelets' certificates; nil: this master does neither.
    package var authority: CertificateAuthority?
    /// Signs the tokens for service account token Secrets. If nil, such Secrets are not filled.
    package var signToken: (@Sendable (_ claims: JSON) throws -> String)?
    /// The JWT headers of trusted signing keys. A Secret whose token has another header gets a new token. If empty, no
    /// token is replaced.
    package var tokenHeaders: Set<String> = []
    /// Makes a JWS without its payload. If nil, `cluster-info` is not signed.
    package var signDetached: (@Sendable (_ payload: String, _ keyID: String, _ key: [UInt8]) -> String)?
    /// The cloud provider, if one is configured.
    package var cloud: (any CloudProvider)?
    /// Returns the type errors in the expressions of a ValidatingAdmissionPolicy. If nil, no policy status is written.
    package var checkTypes: (@Sendable (_ policy: JSON) -> [JSON])?
    /// Whether the `caBundle` of a webhook's `clientConfig` is usable.
    package var canTrust: @Sendable (_ client: JSON) -> Bool = { _ in true }
    /// Receives the observations for the controllers' metrics.
    package var measure: @Sendable (MetricObservation) -> Void = { _ in }
    /// Receives the lines about nodes that are excused, lost or back.
    package var logLiveness: (@Sendable (String) -> Void)?
    package var monitor: LoopMonitor = LoopMonitor()
    /// The longest time that a recent write took in the store, in milliseconds.
    package var writeDelay: @Sendable () -> Int64 = { 0 }
    /// Whether planned work has taken this node's machine down. Its pods are then neither evicted nor fenced.
    package var isAwayAsPlanned: @Sendable (_ node: String) -> Bool = { _ in false }
    /// Whether planned work has the cluster's turn. No replica moves for the sake of spreading meanwhile.
    package var isTurnHeld: @Sendable () -> Bool = { false }
    /// Milliseconds since 1970.
    package var now: @Sendable () -> Int64

    package init(
        identity: String, rootCA: String, served: ServedResources, authority: CertificateAuthority? = nil,
        now: @escaping @Sendable () -> Int64 = ControllerOptions.wallClock
    ) {
        self.identity = identity
        self.rootCA = rootCA
        self.served = served
        self.authority = authority
        self.now = now
    }

    /// The machine's clock in milliseconds.
    static let wallClock: @Sendable () -> Int64 = { Int64(Timestamp.nowSeconds() * 1000) }
}
