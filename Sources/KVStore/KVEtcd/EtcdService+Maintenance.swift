// etcd's Maintenance service: status, hashes and other calls for monitoring and operators.
import Glibc
import KVCore
import KVReplica
import NetGRPC
import Protobuf
import Raft

extension EtcdService {
    /// The smallest database size that is reported: one page.
    private static let databaseBytesMin = 4096

    /// Answers with a `StatusResponse`, whose field numbers are those of etcd's `rpc.proto`.
    func status(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        let status = replica.status
        let bytesInUse = max(status.stateBytes, Self.databaseBytesMin)
        let databaseBytes = max(diskBytes(), bytesInUse)
        call.reply(
            ProtobufWriter.response(header()) { writer in
                writer.string(2, configuration.version)
                writer.int(3, databaseBytes)
                writer.uint64(4, status.leader?.rawValue ?? 0)
                writer.uint64(5, status.commitIndex.rawValue)
                writer.uint64(6, status.term.rawValue)
                writer.uint64(7, status.appliedIndex.rawValue)
                writer.strings(8, statusErrors(status))
                writer.int(9, bytesInUse)
                writer.bool(10, status.role == .learner)
                // The storage version, and the quota.
                writer.string(11, configuration.version)
                writer.int(12, replica.status.stateBytesMax)
            })
    }

    /// The size of the state database with its WAL; 0 when it cannot be read.
    private func diskBytes() -> Int {
        ["state.sqlite", "state.sqlite-wal"].reduce(0) { sum, name in
            var fileStatus = stat()
            guard stat("\(replica.configuration.dataDirectory)/\(name)", &fileStatus) == 0 else { return sum }
            return sum + Int(fileStatus.st_size)
        }
    }

    /// Answers with a hash of all current records.
    func hash(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        guard !replica.isQuarantined else { throw EtcdStatus.corrupt }
        let view = replica.view()
        ReadPool.run(call, visiting: view.keyCount) { [self] in
            let hash = UInt64(EtcdService.hash(of: view))
            call.reply(ProtobufWriter.response(header(view.revision)) { $0.uint64(2, hash) })
        }
    }

    /// Answers with a hash of the records at a revision (0 for the current one). It differs from etcd's hash, so it is
    /// comparable only among Tern's members.
    func hashKV(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        let revision = try EtcdRequests.integerFields(message)[1] ?? 0
        withView(call, at: revision > 0 ? Revision(revision) : nil, .all) { [self] view in
            ReadPool.run(call, visiting: view.keyCount) { [self] in
                let hash = UInt64(EtcdService.hash(of: view))
                call.reply(
                    ProtobufWriter.response(header()) { writer in
                        writer.uint64(2, hash)
                        writer.int64(3, view.compactRevision.rawValue)
                        writer.int64(4, view.revision.rawValue)
                    })
            }
        }
    }

    private static func hash(of view: KVView) -> UInt32 {
        var hash = Hash64()
        view.forEach(.all) { record in
            hash.add(record.key.bytes)
            hash.add(record.value)
            for number in [
                record.createRevision.rawValue, record.modRevision.rawValue, record.version, record.lease.rawValue
            ] {
                hash.add(UInt64(bitPattern: number))
            }
            return true
        }
        return UInt32(truncatingIfNeeded: hash.value)
    }
}
