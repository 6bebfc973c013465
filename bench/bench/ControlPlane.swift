// Three masters of Tern, or three kube-apiservers over three members of etcd, on addresses of the loopback device with
// data on disk. No request goes to a port before the kernel shows that the started process listens on it.
import Glibc
import NIOCore
import NIOPosix
import System

final class ControlPlane {
    struct Member {
        let name: String
        let place: Endpoint
        let arguments: [String]
        var pid: pid_t = 0
    }
    private static let startSecondsMax = 180.0
    private let folder: String
    /// Masters of one cluster use the same ports, so each gets an address.
    private let hosts: [String]
    private(set) var members: [Member] = []
    private var endpoints: [Endpoint] = []
    /// Unknown for Tern.
    private(set) var peer: PeerVersions = PeerVersions()

    init(in scratch: String, hosts: [String]) throws {
        folder = "\(scratch)/servers"
        self.hosts = hosts
        try Files.makeDirectory("\(folder)/pki", mode: 0o700)
    }

    /// Runs `body` with three ready masters in a network of their own and with their administrator, then ends them.
    static func withTern(
        _ program: String, in folder: String, graceSeconds: Int?, from data: KeptData? = nil,
        _ body: (ControlPlane, APIClient) throws -> Void
    ) throws {
        let hosts = try OwnNetwork.enter()
        let scratch = try Leftovers.begin(in: folder)
        defer { Leftovers.clear() }
        Process.raiseFileLimit()
        let servers = try ControlPlane(in: scratch, hosts: hosts)
        do {
            try data?.restore(to: servers.folder)
            try servers.startTern(program, graceSeconds: graceSeconds)
            let admin = try servers.administrator(on: MultiThreadedEventLoopGroup(numberOfThreads: 1).next())
            say("processes \(servers.pids.map(String.init).joined(separator: ","))")
            try body(servers, admin)
        } catch { throw BenchError.failed("\(error)\n\(servers.lastWords)") }
    }

    var pids: [pid_t] { members.map(\.pid).filter { $0 != 0 } }

    func end() {
        for index in members.indices { kill(index) }
        Process.remove(folder)
    }

    /// Ends the servers.
    func save(to data: KeptData) throws {
        for index in members.indices { kill(index) }
        try data.save(from: folder)
    }

    /// The data of the masters names their ports, so a copy of it must run on the same ones.
    private func rememberedPort(_ name: String) throws -> Int {
        let file = "\(folder)/\(name)"
        if !Files.exists(file) { try Files.writeInPlace(Array("\(try Process.freePort())".utf8), to: file) }
        guard let port = Int(try Files.text(file)) else { throw BenchError.failed("\(file) does not hold a port") }
        return port
    }

    /// `graceSeconds`: for how long a silent node counts as ready; nil: the default.
    func startTern(_ program: String, graceSeconds: Int?) throws {
        let grace: [String] = graceSeconds.map { ["--node-monitor-grace-period", "\($0)"] } ?? []
        let (port, peerPort) = (try rememberedPort("port"), try rememberedPort("peer-port"))
        let cluster = hosts.enumerated().map { "m\($0 + 1)=https://\($1):\(peerPort)" }.joined(separator: ",")
        endpoints = hosts.map { Endpoint(host: $0, port: port) }
        for (index, place) in endpoints.enumerated() {
            let name = "m\(index + 1)"
            try add(
                name, place,
                [
                    program, "master", "--name", name, "--data-dir", "\(folder)/\(name)", "--pki-dir", "\(folder)/pki",
                    "--advertise-address", place.host, "--bind-address", place.host, "--secure-port", "\(port)",
                    "--initial-cluster", cluster, "--cluster-cidr", "10.128.0.0/9", "--node-cidr-mask-size", "25"
                ] + grace)
        }
        try waitUntilListening()
    }

    /// `programs`: a folder with kube-apiserver, and with etcd unless that is on the path.
    func startUpstream(_ programs: String) throws {
        let etcd: String = Files.exists("\(programs)/etcd") ? "\(programs)/etcd" : "etcd"
        peer = try PeerVersions(server: "\(programs)/kube-apiserver", count: hosts.count, etcd: etcd, scratch: folder)
        let (port, storePort, peerPort) = (try Process.freePort(), try Process.freePort(), try Process.freePort())
        let cluster = hosts.enumerated().map { "e\($0 + 1)=http://\($1):\(peerPort)" }.joined(separator: ",")
        for (index, host) in hosts.enumerated() {
            let (name, client, peer) = ("e\(index + 1)", "http://\(host):\(storePort)", "http://\(host):\(peerPort)")
            try add(
                name, Endpoint(host: host, port: storePort),
                [
                    etcd, "--name=\(name)", "--data-dir=\(folder)/\(name)", "--listen-client-urls=\(client)",
                    "--advertise-client-urls=\(client)", "--listen-peer-urls=\(peer)",
                    "--initial-advertise-peer-urls=\(peer)", "--initial-cluster=\(cluster)"
                ])
        }
        try certify("ca", "/CN=bench", [])
        let names: String = hosts.map { "IP:\($0)" }.joined(separator: ",")
        try certify("server", "/CN=kube-apiserver", signed + ["-addext", "subjectAltName=\(names)"])
        try waitUntilListening()
        // kube-apiserver asks once, at its start, what this version of etcd can do: the members need their leader.
        usleep(2_000_000)
        let pki = "\(folder)/pki"
        let shared: [String] = [
            "--secure-port=\(port)", "--endpoint-reconciler-type=none", "--tls-cert-file=\(pki)/server.crt",
            "--tls-private-key-file=\(pki)/server.key", "--client-ca-file=\(pki)/ca.crt",
            "--authorization-mode=Node,RBAC", "--service-account-issuer=https://kubernetes.default.svc",
            "--service-account-key-file=\(pki)/server.key", "--service-account-signing-key-file=\(pki)/server.key",
            "--service-cluster-ip-range=10.96.0.0/16",
            "--etcd-servers=" + hosts.map { "http://\($0):\(storePort)" }.joined(separator: ",")
        ]
        endpoints = hosts.map { Endpoint(host: $0, port: port) }
        for (index, place) in endpoints.enumerated() {
            let own: [String] = ["--bind-address=\(place.host)", "--advertise-address=\(place.host)"]
            try add("kube-apiserver-\(index + 1)", place, ["\(programs)/kube-apiserver"] + own + shared)
        }
        try waitUntilListening()
    }

    /// A client with the certificate of an administrator, once all servers are ready.
    func administrator(on loop: any EventLoop) throws -> APIClient {
        let client = try user("bench", "/O=system:masters/CN=bench", on: loop)
        for server in endpoints.indices { try client.askUntilRight(APIRequest(path: "/readyz"), server: server) }
        for name in ["default", "kube-node-lease"] {
            try client.askUntilRight(APIRequest(path: "/api/v1/namespaces/\(name)"))
        }
        return client
    }

    /// A client with a new certificate for `subject`. `name` is that of its files.
    func user(_ name: String, _ subject: String, on loop: any EventLoop) throws -> APIClient {
        try certify(name, subject, signed + ["-addext", "extendedKeyUsage=clientAuth"])
        let credentials = try Credentials(authority: "\(folder)/pki/ca.crt", identity: "\(folder)/pki/\(name)")
        return APIClient(endpoints: endpoints, credentials: credentials, loop: loop)
    }

    /// A client with the token of a ServiceAccount, whose rights come from RBAC.
    func account(madeBy admin: APIClient) throws -> APIClient {
        let (accounts, rbac) = ("/api/v1/namespaces/default/serviceaccounts", "/apis/rbac.authorization.k8s.io/v1")
        if try admin.ask(APIRequest(path: "\(accounts)/bench", status: nil)).status != 200 {
            try admin.ask(.create(accounts, Manifests.named("bench")))
            try admin.ask(.create("\(rbac)/clusterroles", Manifests.role))
            try admin.ask(.create("\(rbac)/clusterrolebindings", Manifests.binding))
            for (resource, manifest) in Manifests.admission {
                try admin.ask(.create("/apis/admissionregistration.k8s.io/v1/\(resource)", manifest))
            }
        }
        let answer = try admin.ask(.create("\(accounts)/bench/token", #"{"spec":{"expirationSeconds":86400}}"#))
        let credentials = try Credentials(authority: "\(folder)/pki/ca.crt", token: try answer.string("token"))
        let client = APIClient(endpoints: endpoints, credentials: credentials, loop: admin.loop)
        for server in endpoints.indices { try client.askUntilRight(.list("/api/v1/nodes"), server: server) }
        return client
    }

    /// Writes a kubeconfig with the token of `client` for each server. Returns their paths.
    func kubeconfigs(for client: APIClient) throws -> [String] {
        try endpoints.enumerated().map { index, place in
            let text: String = """
                {"apiVersion":"v1","kind":"Config","current-context":"bench",
                "contexts":[{"name":"bench","context":{"cluster":"bench","user":"bench"}}],
                "users":[{"name":"bench","user":{"token":"\(client.credentials.token ?? "")"}}],
                "clusters":[{"name":"bench",
                "cluster":{"server":"https://\(place)","certificate-authority":"pki/ca.crt"}}]}
                """
            let path: String = "\(folder)/kubeconfig-\(index)"
            try Files.writeInPlace(Array(text.utf8), to: path)
            return path
        }
    }

    /// The leading master. Nil while a master is not ready: a second kill would take the majority.
    func leader(askedBy admin: APIClient) throws -> Int? {
        guard members.allSatisfy({ Proc.listens($0.pid, on: $0.place) }) else { return nil }
        for server in members.indices {
            do {
                guard try admin.ask(APIRequest(path: "/readyz", status: nil), server: server).status == 200 else {
                    return nil
                }
            } catch let error as BenchError {
                say("  \(members[server].name) gives no answer, so the kill waits: \(error)")
                return nil
            }
        }
        let name = try admin.ask(APIRequest(path: "/tern/status")).string("leader")
        return members.firstIndex { $0.name == name }
    }

    func checkRunning() throws {
        guard !pids.contains(where: Process.hasEnded) else { throw BenchError.failed("a master has ended") }
    }

    func kill(_ index: Int) {
        guard members[index].pid != 0 else { return }
        Process.end(members[index].pid, SIGKILL)
        members[index].pid = 0
    }

    func start(_ index: Int) throws {
        members[index].pid = try Process.spawn(members[index].arguments, output: log(members[index]))
    }

    /// The last log lines of the members, for the report of a failure.
    var lastWords: String {
        members.map { member in
            let lines = (Proc.text(log(member)) ?? "").split(separator: "\n").suffix(3)
            return "\(member.name): \(lines.joined(separator: " | ").suffix(900))"
        }.joined(separator: "\n")
    }

    private func log(_ member: Member) -> String { "\(folder)/\(member.name).log" }

    private func add(_ name: String, _ place: Endpoint, _ arguments: [String]) throws {
        members.append(Member(name: name, place: place, arguments: arguments))
        try start(members.count - 1)
    }

    private func waitUntilListening() throws {
        let deadline = Clock.seconds() + Self.startSecondsMax
        while let late = members.first(where: { !Proc.listens($0.pid, on: $0.place) }) {
            guard Clock.seconds() < deadline, !pids.contains(where: Process.hasEnded) else {
                throw BenchError.failed("\(late.name) does not listen on \(late.place)")
            }
            usleep(100_000)
        }
    }

    private var signed: [String] {
        ["-CA", "\(folder)/pki/ca.crt", "-CAkey", "\(folder)/pki/ca.key", "-addext", "basicConstraints=CA:FALSE"]
    }

    private func certify(_ name: String, _ subject: String, _ options: [String]) throws {
        let files = ["-keyout", "\(folder)/pki/\(name).key", "-out", "\(folder)/pki/\(name).crt"]
        try Process.run(
            ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", subject] + files + options,
            output: "\(folder)/openssl.log")
    }
}
