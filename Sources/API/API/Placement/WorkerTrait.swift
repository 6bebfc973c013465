// A worker tells the masters these facts about itself in its Node's `status.declaredFeatures`. A worker of an earlier
// release rewrites that list, so a trait does not outlive a roll-back as an annotation would. No I/O.

package enum WorkerTrait: String, Sendable, CaseIterable {
    /// The worker leaves Services to another program (`--no-proxy`).
    case hasForeignProxy = "Tern/ForeignProxy"
    /// The worker finds the addresses to announce in the status of a Service. Only masters of `41be169d` ask.
    case readsAnnouncedCondition = "Tern/ReadsAnnouncedCondition"
    /// A process that outlives the worker opens tunnels to pods on `tunnelPort`.
    case hasNodeProxy = "Tern/NodeProxy"
    /// The worker pings other machines, and tells the leader which of them have fallen silent.
    case watchesPeers = "Tern/WatchesPeers"
    /// The worker pulls the images that `SpareImages` names for it.
    case keepsSpareImages = "Tern/KeepsSpareImages"

    package static let tunnelPort: Int = 6454

    package static func declared(by node: JSON) -> Set<WorkerTrait> {
        Set((node["status", "declaredFeatures"]?.elements ?? []).compactMap { WorkerTrait(rawValue: $0.string ?? "") })
    }
}
