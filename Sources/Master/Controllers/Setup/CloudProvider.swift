// The protocol between the controllers and a cloud provider. A provider describes machines and manages load balancers
// and routes; it never calls the API server.

import API

/// The machine of a node, as the provider describes it.
package struct CloudInstance: Sendable, Hashable {
    package var providerID: String
    var instanceType: String
    package var zone: String
    package var region: String
    package var addresses: [NodeAddress]
    var isShutDown: Bool

    package init(
        providerID: String, instanceType: String = "", zone: String = "", region: String = "",
        addresses: [NodeAddress] = [], isShutDown: Bool = false
    ) {
        self.providerID = providerID
        self.instanceType = instanceType
        self.zone = zone
        self.region = region
        self.addresses = addresses
        self.isShutDown = isShutDown
    }
}

/// Whether a machine exists.
package enum InstanceLookup: Sendable, Hashable {
    case found(CloudInstance)
    case gone
    /// The provider is not responsible for this node.
    case notManaged
}

/// A route of a node's pod range.
package struct CloudRoute: Sendable, Hashable {
    package var node: String
    package var range: String
    package init(node: String, range: String) {
        self.node = node
        self.range = range
    }
}

package struct CloudError: Error, Sendable, Hashable, CustomStringConvertible {
    package var description: String
    package init(_ description: String) { self.description = description }
}

/// The addresses that a Service has, and those that it may not get.
package struct BalancerChoice: Sendable {
    package let own: [String]
    /// Whether another Service has the address, and does not share it with this one.
    package let isBarred: @Sendable (String) -> Bool

    package init(own: [String], isBarred: @escaping @Sendable (String) -> Bool) {
        (self.own, self.isBarred) = (own, isBarred)
    }
}

/// A cloud provider. Every call must be idempotent, because it may be repeated, even by a master that has just lost
/// leadership.
package protocol CloudProvider: Sendable {
    var name: String { get }
    /// Whether the workers must announce the addresses of load balancers on their network (ARP, neighbour discovery).
    var isAnnouncedByWorkers: Bool { get }
    /// Looks up the machine of a node. `providerID` is the Node's `spec.providerID`, or "" if it has none yet.
    func instance(node: String, providerID: String) async throws(CloudError) -> InstanceLookup
    /// Creates or updates the load balancer of a Service and returns its addresses, or nil if the provider has no load
    /// balancers.
    func ensureLoadBalancer(
        _ service: JSON, nodes: [String], choice: BalancerChoice
    ) async throws(CloudError)
        -> [String]?
    func deleteLoadBalancer(namespace: String, name: String, uid: String) async throws(CloudError)
    /// Sets the routes of all nodes. `routes` reads them, so a provider without routes need not call it.
    func ensureRoutes(_ routes: @Sendable () -> [CloudRoute]) async throws(CloudError)
}
