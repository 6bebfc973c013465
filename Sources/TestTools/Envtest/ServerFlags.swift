// Translates the flags that envtest gives to kube-apiserver into those of `tern master`. Where Tern's default differs,
// kube-apiserver's applies. Other flags are passed on, so the master takes or refuses them. No I/O.
import API
import NetHTTP

package struct ServerFlags: Sendable {
    /// Suites often set these. A test that depends on one fails by itself, and all others can run.
    private static let ineffective: [String] = [
        "feature-gates", "runtime-config", "v", "vmodule", "logging-format", "profiling", "request-timeout",
        "min-request-timeout", "watch-cache", "enable-aggregator-routing", "enable-bootstrap-token-auth",
        "endpoint-reconciler-type", "advertise-address"
    ]

    /// Where `StoreKeeper` listens.
    package let keeper: HTTPEndpoint
    package let certificateFile: String
    package let keyFile: String
    /// The key that signs the tokens of service accounts.
    package let tokenKeyFile: String
    /// The names of the flags that were given and have no effect.
    package let ignored: [String]
    private let passed: GoFlags

    package init(_ words: [String]) throws(EnvtestError) {
        var flags = try GoFlags(words)
        keeper = try StoreKeeper.endpoint(try flags.require("etcd-servers"))
        let folder = try flags.require("cert-dir")
        certificateFile = flags.take("tls-cert-file") ?? "\(folder)/apiserver.crt"
        keyFile = flags.take("tls-private-key-file") ?? "\(folder)/apiserver.key"
        tokenKeyFile = flags.take("service-account-signing-key-file") ?? "\(folder)/sa-signer.key"
        guard flags.take("allow-privileged") != "false" else {
            throw EnvtestError("Tern has no --allow-privileged=false: Pod Security forbids privileged pods")
        }
        ignored = Self.ineffective.filter { flags.take($0) != nil }
        Self.addNetwork(to: &flags)
        if flags["authorization-config"] == nil { flags.setDefault("authorization-mode", "AlwaysAllow") }
        flags.setDefault("default-not-ready-toleration-seconds", "300")
        flags.setDefault("default-unreachable-toleration-seconds", "300")
        // A debugger may hold the process for any time.
        flags.setDefault("stall-timeout", "0")
        passed = flags
    }

    /// A master wants its address and its range of pods in the families of the Services.
    private static func addNetwork(to flags: inout GoFlags) {
        let services = flags["service-cluster-ip-range"] ?? "10.0.0.0/24"
        let areV6 = services.split(separator: ",").map { $0.contains(":") }
        let bound = flags["bind-address"] ?? "127.0.0.1"
        let isUsable = !["0.0.0.0", "::"].contains(bound) && bound.contains(":") == areV6.first
        flags.setDefault("service-cluster-ip-range", services)
        flags.setDefault("bind-address", bound)
        flags.setDefault("advertise-address", isUsable ? bound : areV6.first == true ? "::1" : "127.0.0.1")
        flags.setDefault("cluster-cidr", areV6.map { $0 ? "fd7e:244::/56" : "198.18.0.0/16" }.joined(separator: ","))
    }

    /// The arguments of `tern master`. The member's address is never dialled, because there is no other member.
    package func master(dataDirectory: String) -> [String] {
        passed.words + [
            "--name=envtest", "--data-dir=\(dataDirectory)",
            "--initial-cluster=envtest=https://\(keeper.host.bracketed):\(keeper.port)"
        ]
    }
}
