// A master's own view of the replicated store as JSON: the first part of its answer to `/tern/status`. No I/O.
import API
import KVCore
import KVReplica
import Raft

enum MasterStatus {
    static func json(_ status: ReplicaStatus) -> JSON {
        let members: [JSON] = status.members.map {
            [
                "id": .string(String($0.id.rawValue, radix: 16)), "name": .string($0.name),
                "address": .string("\($0.host.bracketed):\($0.port)"),
                "role": .string($0.role.rawValue), "isLeader": .bool($0.isLeader), "isWitness": .bool($0.isWitness)
            ]
        }
        let transfers: [JSON] = status.transfers.map { transfer in
            [
                "name": .string(status.members.first { $0.id == transfer.peer }?.name ?? ""),
                "bytes": .int(Int64(transfer.bytes)), "totalBytes": .int(Int64(transfer.totalBytes))
            ]
        }
        return [
            "name": .string(status.name), "role": .string(status.role.rawValue),
            "leader": status.leaderName.map { .string($0) } ?? .null,
            "term": .int(Int64(clamping: status.term.rawValue)),
            "commitIndex": .int(Int64(clamping: status.commitIndex.rawValue)),
            "appliedIndex": .int(Int64(clamping: status.appliedIndex.rawValue)),
            "revision": .int(status.revision.rawValue),
            "compactRevision": .int(status.compactRevision.rawValue), "isBehind": .bool(status.isBehind),
            "keys": .int(Int64(status.keyCount)), "stateBytes": .int(Int64(status.stateBytes)),
            "logBytes": .int(Int64(status.logBytes)), "entryVersion": .int(Int64(status.entryVersion)),
            "members": .array(members), "transfers": .array(transfers)
        ]
    }
}
