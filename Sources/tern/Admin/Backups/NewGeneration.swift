// The steps that `tern restore`, `tern snapshot restore` and `tern member recover` share when they begin a generation.
import API
import Fencing
import KVCore
import KVReplica
import Objects
import Operations
import Program

extension Generation {
    /// The amount that raises `revision` to a generation that begins now.
    static func bumpNow(from revision: Revision) -> Int64 {
        if let bump = bump(from: revision, atUnixMilliseconds: Int64(Timestamp.nowSeconds() * 1000)) { return bump }
        printError(
            "warning: this machine's clock gives no revision above \(revision), so the revision rises by "
                + "\(bumpWithoutTime). An earlier restore may have used the same revisions: restart the clients")
        return bumpWithoutTime
    }
}

extension NewStore {
    /// Guards against what may have happened on the nodes since this state. Returns the lines for the operator.
    mutating func distrustNodes(keys: KeyRing? = nil) -> [String] {
        withdrawEmptyStarts(keys: keys) + awaitFencingReports(keys: keys)
    }

    private mutating func withdrawEmptyStarts(keys: KeyRing?) -> [String] {
        var objects: RestoredObjects = RestoredObjects(records, revision: revision, keys: keys)
        do {
            try objects.withdrawEmptyStarts()
            records = objects.records
            return []
        } catch {
            return ["warning: \(error), so a volume that was first used after this state may start empty"]
        }
    }

    /// Keeps fenced pods from starting until the fencing nodes have reported.
    private mutating func awaitFencingReports(keys: KeyRing?) -> [String] {
        var objects: RestoredObjects = RestoredObjects(records, revision: revision, keys: keys)
        do {
            let nodes: [String] = try objects.awaitFencingReports()
            records = objects.records
            return nodes.isEmpty ? [] : ["note:  \(FenceReport.advice(awaiting: nodes))"]
        } catch {
            return ["warning: \(error), so fenced pods will not wait for other nodes. Stop them before a master starts"]
        }
    }
}
