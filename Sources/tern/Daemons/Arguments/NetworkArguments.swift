// The flags that leave parts of the pod network (overlay, NetworkPolicies, service proxy) to another program, and
// those that protect it. `tern master` accepts them too, and passes them on to joining workers.
import ArgumentParser
import KernelNetwork
import MasterSetup

struct NetworkArguments: ParsableArguments {
    @Option(
        help: """
            How packets travel between workers: vxlan, host-gw or none. Use none if another program, such as \
            Flannel, Calico or Cilium, connects the pods. Workers that join get the masters' value.
            """)
    var overlay = "vxlan"
    @Flag(
        inversion: .prefixedNo, exclusivity: .chooseLast,
        help: """
            Enforce NetworkPolicies. Turn it off if another program enforces them. Workers that join get the masters' \
            value.
            """)
    var networkPolicy = true
    @Flag(
        inversion: .prefixedNo, exclusivity: .chooseLast,
        help: """
            Route Service traffic, as kube-proxy does. Turn it off if another program routes it. Workers that join get \
            the masters' value.
            """)
    var proxy = true
    @Flag(
        inversion: .prefixedNo, exclusivity: .chooseLast,
        help: """
            Encrypt the traffic between pods of different workers with WireGuard, on port 8473/udp. Workers that join \
            get the masters' value.
            """)
    var encryptPodTraffic: Bool = false
    @Flag(
        inversion: .prefixedNo, exclusivity: .chooseLast,
        help: """
            Drop packets that other machines route to the pods' addresses. Has an effect only with --overlay vxlan and \
            --proxy. 'tern init' turns it on, and workers that join get the masters' value.
            """)
    var shieldPods: Bool = false

    /// Copies the network settings into the master's configuration, which passes them to workers that join.
    func apply(to configuration: inout MasterConfiguration) {
        configuration.overlay = overlay
        configuration.enforcesNetworkPolicies = networkPolicy
        configuration.hasProxy = proxy
        configuration.encryptsPodTraffic = encryptPodTraffic
        configuration.shieldsPods = shieldPods
    }

    func validate() throws {
        guard try backend() != .vxlan, encryptPodTraffic else { return }
        throw ValidationError("--encrypt-pod-traffic needs --overlay vxlan, not \(overlay)")
    }

    /// Throws if a worker on this machine could not encrypt as it is told to.
    func requireWireGuard() throws { if encryptPodTraffic { try WireGuard.requireSupport() } }

    func backend() throws -> OverlayBackend {
        guard let backend = OverlayBackend(rawValue: overlay) else {
            throw ValidationError("--overlay is \(OverlayBackend.names), not \(overlay)")
        }
        return backend
    }
}
