// The flags that operators bring from Kubernetes, on a master that is a process of its own.
import Operations
import TestSupport
import Testing

@Suite(
    .enabled(
        if: TernProgram.path != nil && Shell.has("curl") && Shell.has("openssl"), "needs the program, curl and openssl")
)
struct MasterFlagTests {
    private let folder = Shell.temporaryDirectory()
    private let address = "127.\(Int.random(in: 64..<128)).\(Int.random(in: 0..<256)).1"
    private static let namespace = "/api/v1/namespaces/default"

    private var command: String {
        "\(TernProgram.command) master --name m --data-dir m --advertise-address \(address) --bind-address \(address) "
            + "--initial-cluster m=https://\(address):2380"
    }

    private func run(_ commands: String) -> String { Shell.run("cd \(folder); \(commands)") }

    /// Makes a self-signed NAME.crt and its NAME.key.
    private func makeCertificate(_ name: String, for host: String) {
        _ = run(
            "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=\(name) -addext 'subjectAltName=DNS:\(host)' "
                + "-keyout \(name).key -out \(name).crt")
    }

    /// As a user whom the operator's CA vouches for: the body, then the status.
    private func ask(_ path: String, _ body: String? = nil) -> String {
        run(
            "curl -sA test -m 30 --cacert m/pki/ca.crt --cert user.crt --key user.key -w ' %{http_code}' "
                + (body.map { "-H content-type:application/yaml -d '\($0)' " } ?? "") + "https://\(address):6443\(path)"
        )
    }

    @Test func `a master follows the operator's certificates, ranges, lifetimes and choice of controllers`()
        async throws
    {
        defer { Shell.remove(folder) }
        for (name, host) in [("api", "api.example"), ("wild", "*.wild.example"), ("ca", "ca")] {
            makeCertificate(name, for: host)
        }
        _ = run(
            "openssl req -newkey rsa:2048 -nodes -subj /CN=jane/O=system:masters -keyout user.key "
                + "-addext extendedKeyUsage=clientAuth | openssl x509 -req -copy_extensions copy -CA ca.crt -CAkey ca.key "
                + "-out user.crt; { printf '\\357\\273\\277'; cat ca.crt ca.key; } | sed 's/$/\\r/' > saved.pem")
        let master = ChildProcess(
            "exec \(command) --tls-cert-file api.crt --tls-private-key-file api.key --tls-sni-cert-key wild.crt,wild.key "
                + "--client-ca-file saved.pem --service-node-port-range 80+400 --event-ttl 2s '--controllers=*,-replicaset' "
                + "--service-account-max-token-expiration 2h", in: folder, log: "m.log")
        defer { master.end("KILL") }
        let account = "\(Self.namespace)/serviceaccounts/default"
        try await eventually("the controllers run", logs: folder) { ask(account).hasSuffix(" 200") }
        try await eventually("the master is ready", logs: folder) { ask("/readyz") == "ok 200" }
        for (file, host) in [("api", "api.example"), ("wild", "a.wild.example"), ("m/pki/ca", "kubernetes.default")] {
            let route = "--cert user.crt --key user.key --noproxy '*' --resolve \(host):6443:\(address)"
            #expect(run("curl -sS -m 30 --cacert \(file).crt \(route) https://\(host):6443/livez") == "ok")
        }
        let published = "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication"
        let line = run("sed -n 2p ca.crt | tr -d '\\n'")
        try await eventually("the CA is published", logs: folder) { ask(published).contains(line) }
        #expect(!ask(published).contains("PRIVATE KEY"))
        for (port, status) in [(443, 201), (30000, 422)] {
            let service = "{metadata: {name: s\(port)}, spec: {type: NodePort, ports: [{port: 1, nodePort: \(port)}]}}"
            try await eventually("\(status) for the node port \(port)") {
                ask("\(Self.namespace)/services", service).hasSuffix(" \(status)")
            }
        }
        #expect(ask("\(account)/token", "spec: {expirationSeconds: 99999}").contains(/"expirationSeconds": ?7200/))

        let apps = "/apis/apps/v1/namespaces/default"
        let template = "{metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: i}]}}"
        _ = ask(
            "\(apps)/deployments",
            "{metadata: {name: web}, spec: {selector: {matchLabels: {a: b}}, template: \(template)}}")
        try await eventually("the Deployment has a ReplicaSet") { ask("\(apps)/replicasets").contains("web-") }
        let event = "{metadata: {name: e}, involvedObject: {namespace: default}}"
        #expect(ask("\(Self.namespace)/events", event).hasSuffix(" 201"))
        try await eventually("the Event expires") { ask("\(Self.namespace)/events/e").hasSuffix(" 404") }
        #expect(!ask("\(Self.namespace)/pods").contains("web-"))
    }

    @Test func `a flag that Tern cannot follow is refused with the reason`() {
        defer { Shell.remove(folder) }
        for name in ["a", "b"] { makeCertificate(name, for: name) }
        let cases = [
            ("--etcd-servers=x --feature-gates A=true", "Tern has no --feature-gates. Leave it out"),
            ("--service-node-port-range 90-80", "is invalid"), ("--service-node-port-range 65000+999", "is invalid"),
            ("--controllers -cron", "not in the list of known"), ("--node-eviction-rate nan", "0 or more"),
            ("--event-ttl 0", "--event-ttl must be"), ("--tls-cert-file a.crt", "need each other"),
            ("--tls-sni-cert-key a.crt,b.key", "with the key b.key"),
            ("--client-ca-file a.key", "--client-ca-file a.key"),
            ("--config a.crt", "kind must be KubeSchedulerConfiguration")
        ]
        for (flags, words) in cases { #expect(run("timeout 60 \(command) \(flags)").contains(words)) }
    }

    @Test(.enabled(if: Shell.has("kube-apiserver"), "needs kube-apiserver"))
    func `each flag of Kubernetes' control plane either exists or has advice`() {
        defer { Shell.remove(folder) }
        func flags(_ commands: String) -> Set<String> {
            let lines = run(
                "{ \(commands); } | grep -oE '^ {2,8}(-[a-z], )?--[a-z0-9-]+(, --[a-z0-9-]+)?' | grep -oE -- '--[a-z0-9-]+'"
            )
            return Set(lines.split(separator: "\n").map(String.init))
        }
        let own = flags("\(TernProgram.command) master --help")
        let theirs = flags(
            "cd $(dirname $(realpath $(command -v kube-apiserver))); for p in apiserver controller-manager scheduler; "
                + "do ./kube-$p --help; done")
        #expect(theirs.count > 100 && KubernetesFlags.advice(for: own.sorted()) == [])
        #expect(theirs.subtracting(own).filter { KubernetesFlags.advice(for: [$0]).isEmpty } == [])
    }
}
