// Which expired certificates a master prolongs.
import API
import Identity
import MasterSetup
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

    @Test(arguments: [UInt16?.none, 30])
    func `a certificate that expired beyond the limit needs a recent approval`(_ limit: UInt16?) async throws {
        let authority = try CertificateAuthority.make(commonName: "old", now: wallClockSeconds() - 400 * 86_400)
        let masters = try await OwnMasters(1, authority: authority) { $0.nodeReturnDays = limit }
        defer { masters.remove() }
        let admin = try masters.client(try masters.identity.administratorCertificate(name: "a"))
        let anybody = try masters.client(nil)
        func send(
            _ client: HTTPClient, _ method: String, _ target: String, _ body: String
        ) async throws -> HTTPClientResponse {
            var request = masters.request(0, method, target)
            let type: String = method == "PATCH" ? "application/merge-patch+json" : "application/json"
            (request.body, request.headers) = (ByteBuffer(string: body), [("content-type", type)])
            return try await client.send(request)
        }
        func day(_ offset: Int64) -> String {
            String(Timestamp.text(Double(wallClockSeconds() + offset * 86_400)).prefix(10))
        }
        func ask(_ name: String, expiredDaysAgo: Int64, approved: String? = nil) async throws -> HTTPClientResponse {
            let start: Int64 = wallClockSeconds() - expiredDaysAgo * 86_400 - 100
            let heard: String = Timestamp.text(Double(start + 50)).replacing("Z", with: ".000000Z")
            let lease: String = #"{"metadata": {"name": "\#(name)"}, "spec": {"renewTime": "\#(heard)"}}"#
            try await eventually("a Lease") {
                try await send(admin, "POST", "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases", lease)
                    .status == 201
            }
            let label: String = approved.map { #""node-restriction.kubernetes.io/may-return": "\#($0)""# } ?? ""
            let node: String = #"{"metadata": {"name": "\#(name)", "labels": {\#(label)}}}"#
            #expect(try await send(admin, "POST", "/api/v1/nodes", node).status == 201)
            let spec = CertificateSpec(
                commonName: "system:node:\(name)", organizations: ["system:nodes"], validitySeconds: 100)
            let old: String = try authority.issue(spec, now: start).certificatePEM
            return try await send(anybody, "POST", NodeKeys.returnPath, old)
        }
        #expect(try await ask("recent", expiredDaysAgo: 29).status == 200)
        let late: HTTPClientResponse = try await ask("late", expiredDaysAgo: 31)
        let refused: Int = limit == nil ? 200 : 401
        let command: String = "kubectl label --overwrite node late node-restriction.kubernetes.io/may-return=20"
        #expect(late.status == refused && String(buffer: late.body).contains(command) == (limit != nil))
        #expect(try await ask("approved", expiredDaysAgo: 365, approved: day(0)).status == 200)
        #expect(try await ask("forgotten", expiredDaysAgo: 365, approved: day(-2)).status == refused)
        #expect(try await ask("ahead", expiredDaysAgo: 365, approved: day(2)).status == refused)
        for client in [admin, anybody] { await client.shutdown() }
        await masters.stop(0)
    }
}
