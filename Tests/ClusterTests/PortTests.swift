// Every port of a master and of a worker: the answers to a client without credentials, to a service account without
// rights, and to another worker. The tables are what `docs/operate/network.md` promises; a port that they do not name
// fails the test.
import API
import System
import Testing

extension ClusterTests {
    /// A request and its status for each client; 0: no answer.
    private struct Door {
        var place: String
        var nobody: Int
        var account: Int
        var worker: Int

        init(_ place: String, _ nobody: Int, _ account: Int, _ worker: Int) {
            (self.place, self.nobody, self.account, self.worker) = (place, nobody, account, worker)
        }
    }

    private static let doors = [
        Door("https://10.89.0.11:6443/livez", 200, 200, 200), Door("https://10.89.0.11:6443/version", 200, 200, 200),
        Door("https://10.89.0.11:6443/tern/ca", 200, 200, 200),
        Door("https://10.89.0.11:6443/api", 403, 200, 200), Door("https://10.89.0.11:6443/metrics", 403, 403, 403),
        Door("https://10.89.0.11:6443/api/v1/secrets", 403, 403, 403),
        Door("https://10.89.0.11:6443/api/v1/nodes", 403, 403, 200),
        Door("https://10.89.0.11:6443/tern/settings", 403, 403, 200),
        Door("https://10.89.0.11:6443/tern/status", 403, 403, 403),
        Door("https://10.89.0.11:6443/tern/keys", 403, 403, 403),
        Door("https://10.89.0.11:6443/containerLogs/kube-system/etcd-m1/etcd", 403, 403, 403),
        Door("https://10.89.0.11:10257/healthz", 200, 200, 200),
        Door("https://10.89.0.11:10257/metrics", 403, 403, 403),
        Door("https://10.89.0.11:10259/metrics", 403, 403, 403),
        Door("https://10.89.0.11:2379/version", 0, 0, 0), Door("https://10.89.0.11:2380/version", 0, 0, 0),
        Door("https://10.89.0.21:10250/healthz", 401, 403, 403), Door("https://10.89.0.21:10250/pods", 401, 403, 403),
        Door("https://10.89.0.21:10250/metrics", 401, 403, 403),
        Door("http://10.89.0.21:10256/healthz", 200, 200, 200), Door("http://10.89.0.21:10256/metrics", 404, 404, 404)
    ]

    @Test func `each port gives a client only what its rights allow`() throws {
        let cluster = try cluster()
        try cluster.kubectl("create", "serviceaccount", "powerless")
        let token = try cluster.kubectl("create", "token", "powerless").filter { !$0.isWhitespace }
        let files = "\(cluster.folder)/.tern/w2/pki/kubelet"
        let clients = [
            [], ["-H", "authorization: Bearer \(token)"], ["--cert", "\(files).crt", "--key", "\(files).key"]
        ]
        for door in Self.doors {
            let answers = try clients.map { words in
                let lines = try ask(cluster, [door.place] + words).split(separator: "\n")
                return lines.compactMap { Int($0) }.first
            }
            #expect(answers == [door.nobody, door.account, door.worker], "\(door.place)")
        }
        try cluster.kubectl("delete", "serviceaccount", "powerless")
    }

    @Test func `no port listens that is not described, and all but health checks and names speak modern TLS`() throws {
        let cluster = try cluster()
        #expect(try ports(cluster, "m1") == ["tcp 10257", "tcp 10259", "tcp 2379", "tcp 2380", "tcp 6443"])
        // The API and the DNS server under their service addresses, for the worker's own pods.
        let local = ["tcp 6444", "tcp 6453", "udp 6453"]
        #expect(try ports(cluster, "w1") == (["tcp 10250", "tcp 10256", "tcp 6454", "udp 8472"] + local).sorted())
        for place in [
            "10.89.0.11:6443", "10.89.0.11:2379", "10.89.0.11:2380", "10.89.0.11:10259", "10.89.0.21:10250",
            "10.89.0.21:6454"
        ] {
            func greet(_ words: String...) throws -> String { try ask(cluster, ["https://\(place)/"] + words) }
            let old = "DEFAULT@SECLEVEL=0"
            #expect(try greet("--tls-max", "1.1", "--ciphers", old).contains("protocol version"), "\(place)")
            for suite in ["ECDHE-ECDSA-AES128-SHA", "ECDHE-ECDSA-AES256-SHA"] {
                let answer = try greet("--tls-max", "1.2", "--ciphers", suite)
                #expect(answer.contains("handshake failure"), "\(place): \(answer)")
            }
        }
    }

    /// Asks from another worker's machine: the status, then curl's complaint if there is one.
    private func ask(_ cluster: TestCluster, _ words: [String]) throws -> String {
        let curl = ["curl", "-sSk", "--max-time", "20", "-o", "/dev/null", "-w", "%{stderr}%{http_code}\n"]
        return try cluster.attempt(program: ["ip", "netns", "exec", "tern-\(cluster.hash)-w2"] + curl + words).output
    }

    /// Protocol and number of each port that other machines or pods reach.
    private func ports(_ cluster: TestCluster, _ host: String) throws -> [String] {
        let lines = try cluster.shell("ip netns exec tern-\(cluster.hash)-\(host) ss -Hlntu").split(separator: "\n")
        let found = lines.compactMap { line -> String? in
            let words = line.split(separator: " ")
            guard words.count > 4, let colon = words[4].lastIndex(of: ":") else { return nil }
            let address = words[4][..<colon]
            return address.hasPrefix("127.") || address == "[::1]"
                ? nil : "\(words[0]) \(words[4][colon...].dropFirst())"
        }
        return Set(found).sorted()
    }
}
