// The operator of the kind Database (Clients/databases) as a process on the worker w1: there it reaches the masters by
// the Service address, and they reach its webhooks. It has an account of its own with only the rights that it needs.
import API
import Glibc
import NetPKI
import System
import TestSupport

final class PythonOperator {
    static var isPossible: Bool { program != nil }

    private static let program = Shell.find("kopf")
    private static let address = "10.89.0.21"
    static let manifests = "\(TestCluster.clients)/databases"
    /// The outer process; it leads a group of its own.
    private let process: pid_t
    private var isEnded = false

    /// The account must exist.
    init(_ cluster: TestCluster) throws {
        guard let program = Self.program else { throw TestClusterError(description: "no kopf") }
        let folder = "\(cluster.folder)/operator"
        try Files.makeDirectory(folder)
        try Self.writeCertificate(to: folder)
        try Files.write(try Self.access(cluster).text, to: "\(folder)/kubeconfig", mode: 0o600)
        process = try cluster.launch(
            [
                cluster.binary, "host", "w1", "--", "env", "KUBECONFIG=\(folder)/kubeconfig", "TMPDIR=\(folder)",
                "PYTHONDONTWRITEBYTECODE=1", "WEBHOOK_ADDRESS=\(Self.address)", "WEBHOOK_FOLDER=\(folder)", program,
                "run", "--all-namespaces", "--peering=databases", "\(Self.manifests)/operator.py"
            ], log: "operator")
    }

    var isRunning: Bool { !Subprocess.hasEnded(process) }

    /// Lets the operator end in order; returns once every process of it is gone.
    func end() {
        guard !isEnded else { return }
        isEnded = true
        kill(-process, SIGTERM)
        let deadline = monotonicMilliseconds() + 20_000
        // The outer process ends at once. Its group lasts as long as the operator.
        while isRunning || kill(-process, 0) == 0 {
            if monotonicMilliseconds() > deadline { kill(-process, SIGKILL) }
            usleep(20_000)
        }
    }

    private static func writeCertificate(to folder: String) throws {
        let authority = try CertificateAuthority.make(commonName: "webhook-ca")
        let issued = try authority.issue(CertificateSpec(commonName: "databases", ipAddresses: [address]))
        try Files.write(authority.certificatePEM, to: "\(folder)/ca.crt")
        try Files.write(issued.certificatePEM, to: "\(folder)/webhook.crt")
        try Files.write(issued.keyPEM, to: "\(folder)/webhook.key", mode: 0o600)
    }

    private static func access(_ cluster: TestCluster) throws -> JSON {
        let token = try cluster.kubectl("create", "token", "operator", "-n", "databases").filter { !$0.isWhitespace }
        let authority = "\(cluster.folder)/.tern/pki/ca.crt"
        return [
            "apiVersion": "v1", "kind": "Config", "current-context": "operator",
            "clusters": [
                [
                    "name": "tern",
                    "cluster": ["server": "https://10.96.0.1", "certificate-authority": .string(authority)]
                ]
            ],
            "users": [["name": "operator", "user": ["token": .string(token)]]],
            "contexts": [["name": "operator", "context": ["cluster": "tern", "user": "operator"]]]
        ]
    }
}
