// Starts the programs of `tern test assets` with the files and flags that controller-runtime's envtest gives them.
import API
import System
import TestSupport

final class AssetServer {
    private let folder: String = Shell.temporaryDirectory()
    private let port: Int = FreePort.take()
    private let etcdURL: String = "http://127.0.0.1:\(FreePort.take())"
    private var etcd: ChildProcess?
    private var server: ChildProcess?

    init(_ options: String...) async throws {
        try Subprocess.run([TernProgram.command, "test", "assets", folder] + options)
        for name in ["apiserver", "sa-signer", "ca", "admin"] {
            let more = name == "admin" ? "-CA ca.crt -CAkey ca.key" : "-addext subjectAltName=IP:127.0.0.1"
            try Subprocess.run([
                "sh", "-c",
                """
                cd \(folder) && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \
                -subj /CN=\(name)/O=system:masters -keyout \(name).key -out \(name).crt \(more)
                """
            ])
        }
        etcd = ChildProcess("./etcd --listen-client-urls=\(etcdURL) --data-dir=\(folder)/data", in: folder)
        try await eventually(etcd?.log ?? "") { Shell.succeeds("curl -fs --noproxy '*' \(etcdURL)/health") }
        try await restart()
    }

    deinit {
        for process in [server, etcd] { process?.end() }
        Shell.remove(folder)
    }

    func restart() async throws {
        server?.end()
        server = ChildProcess(
            """
            ./kube-apiserver --allow-privileged=true --authorization-mode=RBAC --bind-address=127.0.0.1 --cert-dir=. \
            --client-ca-file=ca.crt --disable-admission-plugins=ServiceAccount --etcd-servers=\(etcdURL) \
            --secure-port=\(port) --service-account-issuer=https://127.0.0.1:\(port)/ \
            --service-account-key-file=sa-signer.crt --service-account-signing-key-file=sa-signer.key \
            --service-cluster-ip-range=10.0.0.0/24
            """, in: folder)
        try await eventually(server?.log ?? "") { try text("/healthz") == "ok" }
    }

    func text(_ path: String, _ more: [String] = []) throws -> String {
        try Subprocess.attempt(
            [
                "curl", "-sS", "--noproxy", "*", "--cacert", "\(folder)/apiserver.crt", "--cert", "\(folder)/admin.crt",
                "--key", "\(folder)/admin.key", "https://127.0.0.1:\(port)\(path)"
            ] + more
        ).output
    }

    func json(_ path: String, posting body: JSON? = nil) throws -> JSON {
        let more: [String] = body.map { ["-H", "content-type: application/json", "-d", $0.text] } ?? []
        return try JSON.parse(Array(try text(path, more).utf8))
    }

    func names(_ path: String) throws -> [String]? { try json(path)["items"]?.elements.map(\.name) }
}
