// A claim whose data is lost, and whose loss no administrator has accepted. The pod's event, the verdict and
// `tern volume accept-loss` all describe it from this value. No I/O.
import API

package struct VolumeLoss: Hashable, Sendable {
    /// `NAMESPACE/NAME`.
    package let claim: String
    package let cause: VolumePresence.Cause
    /// The node and the path of the data. Each is empty if it is unknown.
    package let node: String
    package let path: String

    package init(of claim: JSON, _ volume: JSON?, cause: VolumePresence.Cause) {
        (self.claim, self.cause) = ("\(claim.namespace)/\(claim.name)", cause)
        node = volume?.annotations[LocalStorage.node] ?? ""
        path = (volume?["spec", "local", "path"] ?? volume?["spec", "hostPath", "path"])?.string ?? ""
    }

    /// Nil if nothing is lost, or if the loss is accepted. `volume` is the one that the claim names, if it exists.
    package init?(of claim: JSON, _ volume: JSON?) {
        guard !claim.isBeingDeleted else { return nil }
        guard let volume else {
            guard claim["spec", "volumeName"]?.string?.isEmpty == false else { return nil }
            self.init(of: claim, nil, cause: .volumeGone)
            return
        }
        guard let cause = VolumePresence(of: claim).cause, cause == .nodeGone || !EmptyStart.isAllowed(volume, claim)
        else { return nil }
        self.init(of: claim, volume, cause: cause)
    }

    package init(tree: JSON) {
        claim = tree["claim"]?.string ?? ""
        cause = tree["cause"]?.string.flatMap { VolumePresence.Cause(rawValue: $0) } ?? .missing
        (node, path) = (tree["node"]?.string ?? "", tree["path"]?.string ?? "")
    }

    package var tree: JSON {
        ["claim": .string(claim), "cause": .string(cause.rawValue), "node": .string(node), "path": .string(path)]
    }

    private var place: String { node.isEmpty ? path : "\(path) on \(node)" }

    package var evidence: String {
        switch cause {
        case .missing: "its data is missing from \(place), so no pod starts with it"
        case .beingCopied: "files are still being written to \(place), so no pod starts with it yet"
        case .nodeGone: "its data is on the node \(node), which has left the cluster"
        case .volumeGone: "its PersistentVolume does not exist"
        }
    }

    package var remedy: String {
        let accept: String = "to go on with an empty volume: tern volume accept-loss \(claim)"
        let restore: String = node.isEmpty ? "" : "to go on with its offsite copy: tern volume restore \(claim); "
        return switch cause {
        case .missing: "mount its disk, or copy the data back there; \(restore)\(accept)"
        case .beingCopied: "wait until the copy has ended"
        case .nodeGone: "join a machine with that name and the data; \(restore)\(accept)"
        case .volumeGone: "create the PersistentVolume again; \(accept)"
        }
    }
}
