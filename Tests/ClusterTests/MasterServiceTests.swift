// Real masters as their clients meet them: who may use their own paths, and what becomes of clients when a master has
// lost the others.
import API
import Identity
import LeaderWork
import MasterSetup
import NIOCore
import NetHTTP
import NetPKI
import TestSupport
import Testing

@Suite(.serialized) struct MasterServiceTests {
    @Test(.timeLimit(.minutes(5)))
    func `a front proxy's certificate opens no path of the masters, whatever group it names`() async throws {
        let outside = try CertificateAuthority.make(commonName: "outside")
        let masters = try await OwnMasters(1) { $0.access.frontProxyAuthority = outside.certificatePEM }
        let spec = CertificateSpec(commonName: "somebody", organizations: ["system:masters"], usages: [.client])
        let (stranger, administrator) = (
            try masters.client(try outside.issue(spec)), try masters.client(try masters.identity.clusterCA.issue(spec))
        )
        for (method, path) in [
            ("GET", "/tern/status"), ("GET", "/tern/settings"), ("POST", "/tern/transfer"), ("POST", "/tern/none")
        ] {
            let refused = try await stranger.send(masters.request(0, method, path))
            #expect(refused.status == 401, "\(method) \(path)")
        }
        #expect(try await administrator.send(masters.request(0, "GET", "/tern/status")).status == 200)
        try await eventually("filled caches") {
            let status = try await administrator.send(masters.request(0, "GET", "/tern/status"))
            return try JSON.parse(Array(status.body.readableBytesView))["hasFilledCaches"] == true
        }
        for client in [stranger, administrator] { await client.shutdown() }
        await masters.stop(0)
        masters.remove()
    }

    @Test(.timeLimit(.minutes(5)))
    func `a master that has lost the others says so, and ends the watches of its clients`() async throws {
        let masters = try await OwnMasters(3)
        let client = try masters.client(try masters.identity.administratorCertificate(name: "admin"))
        var health = ""
        while health != "known" {
            health = try await client.send(masters.request(0, "GET", "/livez")).header("tern-leader") ?? ""
        }
        let watch = try await client.stream(masters.request(0, "GET", "/api/v1/namespaces?watch=1&resourceVersion=1"))
        #expect(watch.status == 200)
        await masters.stop(2)
        await masters.stop(1)
        // Reads until the master ends the watch in order; a broken connection is an error.
        while try await watch.body.next() != nil {}
        #expect(try await client.send(masters.request(0, "GET", "/livez")).header("tern-leader") == "none")
        await client.shutdown()
        await masters.stop(0)
        masters.remove()
    }

    @Test(.timeLimit(.minutes(5)))
    func `a master that yields to the others tells each client to retry whose request it ends early`() async throws {
        let masters = try await OwnMasters(3)
        let certificate = try masters.identity.administratorCertificate(name: "admin")
        let clients = try (0..<30).map { _ in try masters.client(certificate) }
        let balancer = try masters.client(certificate)
        var probe = masters.request(0, "GET", "/livez")
        try await eventually("a leader") { try await balancer.send(probe).header("tern-leader") == "known" }
        await masters.stop(2)
        await masters.stop(1)
        try await eventually("an outage") { try await balancer.send(probe).header("tern-leader") == "none" }
        probe.headers.append(("tern-term", "1000"))
        _ = try await balancer.send(probe)
        // Each client opens its connection after the master has asked the others to reconnect.
        try await withThrowingTaskGroup { group in
            for (number, client) in clients.enumerated() {
                group.addTask {
                    try await Task.sleep(for: .milliseconds(4 * number))
                    var request = masters.request(0, "DELETE", "/api/v1/namespaces/default/configmaps/a")
                    request.http1Only = true
                    let began = ContinuousClock.now
                    let answer = try await client.send(request)
                    #expect(answer.status == 503)
                    // A request that the master does not end waits 2 s for a leader.
                    if ContinuousClock.now - began < .milliseconds(1500) {
                        #expect(answer.header("retry-after") == "1" && answer.header("connection") == "close")
                    }
                }
            }
            try await group.waitForAll()
        }
        for client in clients + [balancer] { await client.shutdown() }
        await masters.stop(0)
        masters.remove()
    }

    @Test(.timeLimit(.minutes(5))) func `a single master says why it keeps the leadership`() async throws {
        let masters = try await OwnMasters(1)
        let client = try masters.client(try masters.identity.administratorCertificate(name: "admin"))
        try await eventually("a leader") {
            try await client.send(masters.request(0, "GET", "/livez")).header("tern-leader") == "known"
        }
        let answer = try await client.send(masters.request(0, "POST", "/tern/transfer"))
        #expect(answer.status == 503)
        #expect(String(buffer: answer.body).contains("there is no other master that can lead"))
        await client.shutdown()
        await masters.stop(0)
        masters.remove()
    }
}
