// Which expired certificates a master prolongs.
import API
import Identity
import NIOCore
import NetHTTP
import NetPKI
import TestSupport
import Testing

struct ReturningNodeTests {
    @Test func `only the last certificate of a node that still exists is prolonged`() async throws {
        let masters = try await OwnMasters(1)
        defer { masters.remove() }
        let admin = try masters.client(try masters.identity.administratorCertificate(name: "a"))
        let anybody = try masters.client(nil)
        func send(
            _ client: HTTPClient, _ method: String, _ target: String, _ body: String = ""
        ) async throws -> HTTPClientResponse {
            var request = masters.request(0, method, target)
            (request.body, request.headers) = (ByteBuffer(string: body), [("content-type", "application/json")])
            return try await client.send(request)
        }
        let now = wallClockSeconds()
        func ask(
            endedAgo: Int64, group: String = "system:nodes", by other: CertificateAuthority? = nil
        ) async throws -> Int {
            let spec = CertificateSpec(commonName: "system:node:w", organizations: [group], validitySeconds: 10)
            let old = try (other ?? masters.identity.clusterCA).issue(spec, now: now - endedAgo - 10).certificatePEM
            let response = try await send(anybody, "POST", NodeKeys.returnPath, old)
            if let new = try JSON.parse(Array(response.body.readableBytesView))["certificate"]?.string {
                #expect(try haveSameKey(old, new) && ClientCertificate(pem: new).notAfter > now)
            }
            return response.status
        }
        let heard = Timestamp.text(Double(now - 50)).replacing("Z", with: ".000000Z")
        let lease = #"{"metadata": {"name": "w"}, "spec": {"renewTime": "\#(heard)"}}"#
        try await eventually("a Lease") {
            try await send(admin, "POST", "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases", lease)
                .status == 201
        }
        #expect(try await ask(endedAgo: 20) == 403)
        #expect(try await send(admin, "POST", "/api/v1/nodes", #"{"metadata": {"name": "w"}}"#).status == 201)
        #expect(try await ask(endedAgo: 20) == 200)
        #expect(try await ask(endedAgo: 80) == 403)
        #expect(try await ask(endedAgo: 20, group: "system:masters") == 403)
        #expect(try await ask(endedAgo: 20, by: masters.identity.storeCA) == 403)
        // The node lives on with another key, and has not renewed its Lease since.
        try await eventually("the leader's record") {
            _ = try await send(admin, "POST", "/tern/heartbeat?node=w")
            return try await send(admin, "GET", "/tern/heartbeat?node=w").status == 200
        }
        #expect(try await ask(endedAgo: 20) == 403)
        for client in [admin, anybody] { await client.shutdown() }
        await masters.stop(0)
    }
}
