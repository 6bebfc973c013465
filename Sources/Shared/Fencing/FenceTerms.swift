// Workers and masters share this label, these times and these annotations of a node's Lease, so that a pod can leave a
// silent node and never runs twice. Decision 0042 has the reasoning. The times are those of `FailoverTimes`, in
// nanoseconds.
import API
import Polling

package enum FenceTerms {
    /// Workers that fence have this label, with the value `true`. A pod opts in by selecting it.
    package static let label: String = "tern.local/fencing"
    /// Where a worker asks a witness to vouch.
    package static let vouchPath: String = "/tern/vouch"

    static let second: Int64 = 1_000_000_000
    package static let watchdogSeconds: Int32 = Int32(FailoverTimes.Fencing.watchdog / 1000)
    package static let permit: Int64 = FailoverTimes.Fencing.permit * second / 1000
    static let pause: Int64 = FailoverTimes.Fencing.pause * second / 1000
    static let window: Int64 = FailoverTimes.Fencing.window * second / 1000
    static let wait: Int64 = FailoverTimes.Fencing.wait * second / 1000
    static let contactMax: Int64 = FailoverTimes.Fencing.contactMax * second / 1000
    static let witnessesMax: Int = 4

    /// So many of its witnesses must vouch for a worker. With it, they are a majority.
    static func vouchers(of witnesses: Int) -> Int { (witnesses + 1) / 2 }

    /// If so many did not vouch, too few did.
    static func deniers(of witnesses: Int) -> Int { witnesses - vouchers(of: witnesses) + 1 }

    /// A selector cannot change once the pod has a node, so a worker that is cut off agrees with the masters.
    package static func applies(to pod: JSON) -> Bool { pod["spec", "nodeSelector", label] == "true" }
}

/// The annotations of a node's Lease. Each is a list with commas.
package enum FenceNote: String {
    /// By the worker: the nodes that may vouch for it.
    case witnesses = "tern.local/witnesses"
    /// By the worker: a random word that changes whenever it vouches or starts.
    case testimony = "tern.local/testimony"
    /// By the worker, while its `RollbackDoubt` holds pods back, so that a new process waits too.
    case doubt = "tern.local/doubt"
    /// By the masters: the UIDs of pods that must never run again.
    case fenced = "tern.local/fenced"
}

extension JSON {
    package subscript(note note: FenceNote) -> [String]? {
        get { self["metadata", "annotations", note.rawValue]?.string?.split(byte: ",").map(String.init) }
        set {
            guard newValue != self[note: note] else { return }
            self["metadata", "annotations", note.rawValue] = newValue.map { .string($0.joined(separator: ",")) }
        }
    }
}
