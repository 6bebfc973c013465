// The revision in the header of an answer, while other clients write.
import KVCore
import KVReplica
import Protobuf
import Testing

@Suite struct HeaderRevisionTests {
    private func revision(_ face: Face, _ method: String, _ message: [UInt8] = []) async throws -> Int64 {
        let headers = try await face.ask("etcdserverpb." + method, message).messages(1)
        return try #require(headers.first)[3]
    }

    private func grantAndRevoke(_ face: Face, lease: Int64) async throws {
        let name = "key\(lease)"
        _ = try await face.replica.grantLease(LeaseID(rawValue: lease), ttlSeconds: 600)
        let put = request { writer in
            writer.string(1, name)
            writer.int64(3, lease)
        }
        let written = try await revision(face, "KV/Put", put)
        let reported = try await revision(face, "Maintenance/Status")
        #expect(reported >= written)
        let revoked = try await revision(face, "Lease/LeaseRevoke", request { $0.int64(1, lease) })
        #expect(try face.replica.view(at: Revision(revoked - 1)).get(Key(name)) != nil)
        #expect(try face.replica.view(at: Revision(revoked)).get(Key(name)) == nil)
    }

    @Test func `a revocation names the revision that deleted its keys, and no header lags behind`() async throws {
        let face = try await Face()
        try await withThrowingTaskGroup(of: Void.self) { group in
            for lease in Int64(1)...40 { group.addTask { try await grantAndRevoke(face, lease: lease) } }
            try await group.waitForAll()
        }
        try await face.end()
    }
}
