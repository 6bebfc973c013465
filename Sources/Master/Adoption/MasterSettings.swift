// Translates the manifests of one kubeadm machine into the flags of the master that replaces them. Where the defaults
// of Kubernetes and Tern differ, the cluster keeps those of Kubernetes. No I/O.
import API

package struct MasterSettings: Sendable {
    package static let auditLog: String = "/var/log/tern/audit.log"
    private static let kubernetesDefaults: [(name: String, value: String)] = [
        ("secure-port", "6443"), ("service-cluster-ip-range", "10.0.0.0/24"), ("node-monitor-grace-period", "50s"),
        ("default-not-ready-toleration-seconds", "300"), ("default-unreachable-toleration-seconds", "300")
    ]

    package var machine: ControlMachine
    /// The flags that are the same on every master, each as `--name=value`.
    package private(set) var flags: [String] = ["--overlay=none", "--no-proxy", "--no-network-policy"]
    package private(set) var verdict: Verdict = Verdict()
    /// The machine's path of the EncryptionConfiguration, if there is one.
    package private(set) var encryptionFile: String?
    /// The machine's path of etcd's data directory.
    package private(set) var etcdDirectory: String = ""
    /// kubeadm's `controlPlaneEndpoint`.
    package private(set) var endpoint: String?
    private let pki: String

    package var apiPort: Int { value("secure-port").flatMap { Int($0) } ?? 6443 }

    /// `pki` is kubeadm's directory with the CAs.
    package init(_ pods: [StaticPod], pki: String) {
        self.pki = pki
        machine = ControlMachine(
            name: pods.first { $0.component == .etcd }?["name"] ?? "",
            address: pods.first { $0.component == .apiServer }?["advertise-address"] ?? "")
        for pod in pods {
            for flag in pod.flags { translate(flag, pod) }
            for name in pod.variables {
                verdict.notes.append("the master does not get the variable \(name) of \(pod.component.fileName)")
            }
            switch pod.component {
            case .etcd: readEtcd(pod)
            case .apiServer: readAPIServer(pod)
            case .controllerManager: readControllerManager(pod)
            case .scheduler: break
            }
        }
        for (name, standard) in Self.kubernetesDefaults where value(name) == nil { add(name, standard) }
    }

    /// Adds the settings that stand in no manifest, from the ConfigMap `kubeadm-config` and the Service `kube-dns`.
    package mutating func read(configuration configMap: JSON?, dns service: JSON?) throws {
        guard let text = configMap?["data", "ClusterConfiguration"]?.string else {
            throw AdoptionError("kube-system has no ConfigMap kubeadm-config, which names the cluster's DNS domain")
        }
        let configuration: JSON = try YAML.parse(text)
        if let domain = configuration["networking", "dnsDomain"]?.string { add("cluster-domain", domain) }
        let addresses: [String] = service.map { ServiceAddress.all(of: $0) } ?? []
        if !addresses.isEmpty { add("cluster-dns", addresses.joined(separator: ",")) }
        endpoint = configuration["controlPlaneEndpoint"]?.string
    }

    /// Those of the names in kube-apiserver's certificate that no master of `machines` has by itself.
    package func extraNames(_ names: [String], machines: [ControlMachine]) -> [String] {
        let service: String = "kubernetes.default.svc"
        let standard: [String] = [
            "kubernetes", "kubernetes.default", service, "\(service).\(value("cluster-domain") ?? "")"
        ]
        return Set(names).subtracting(standard + machines.flatMap { [$0.name, $0.address] }).sorted()
    }

    private mutating func add(_ name: String, _ value: String) { flags.append("--\(name)=\(value)") }

    package func value(_ name: String) -> String? {
        flags.last { $0.hasPrefix("--\(name)=") }.map { String($0.dropFirst(name.count + 3)) }
    }

    private mutating func refuse(_ pod: StaticPod, _ name: String, _ reason: String) {
        verdict.refusals.append("\(pod.component.rawValue) --\(name)=\(pod[name] ?? ""): \(reason)")
    }

    private mutating func translate(_ flag: StaticPod.Flag, _ pod: StaticPod) {
        switch FlagRule.rule(flag.name, of: pod.component) {
        case nil: refuse(pod, flag.name, "Tern has no such setting. Remove it if the cluster can do without")
        case .carried: add(flag.name, flag.value)
        case .file: if let path = file(flag.name, flag.value, pod) { add(flag.name, path) }
        case .fixed(let only) where flag.value != only: refuse(pod, flag.name, "Tern works only as with \(only)")
        case .identity(let name) where pod.hostPath(flag.value) != "\(pki)/\(name)":
            refuse(pod, flag.name, "Tern takes over only \(pki)/\(name), and works with no external CA")
        case .dropped: verdict.notes.append("--\(flag.name) of \(pod.component.rawValue) has no effect in Tern")
        case .fixed, .identity, .consumed: break
        }
    }

    private mutating func file(_ name: String, _ path: String, _ pod: StaticPod) -> String? {
        let found: String? = pod.hostPath(path)
        if found == nil { refuse(pod, name, "this path is not mounted from the machine") }
        return found
    }

    private mutating func readEtcd(_ pod: StaticPod) {
        etcdDirectory = file("data-dir", pod["data-dir"] ?? "", pod) ?? ""
        if pod["initial-advertise-peer-urls"] != machine.peerURL {
            refuse(pod, "initial-advertise-peer-urls", "a master's store has the API's address: \(machine.peerURL)")
        }
    }

    private mutating func readAPIServer(_ pod: StaticPod) {
        if !["127.0.0.1", "[::1]", machine.address.bracketed].contains(where: {
            pod["etcd-servers"] == "https://\($0):\(ControlMachine.storePort)"
        }) {
            refuse(pod, "etcd-servers", "only a cluster whose API servers each use their own machine's etcd is adopted")
        }
        if pod["allow-privileged"] == nil { refuse(pod, "allow-privileged", "Tern works only as with true") }
        if pod["kubelet-preferred-address-types"]?.hasPrefix("InternalIP") != true {
            refuse(pod, "kubelet-preferred-address-types", "masters reach a node by its InternalIP")
        }
        if let path = pod["encryption-provider-config"] {
            encryptionFile = file("encryption-provider-config", path, pod)
        }
        for flag in pod.flags where flag.name == "service-account-key-file" {
            if let path = file(flag.name, flag.value, pod), path != "\(pki)/sa.pub" { add(flag.name, path) }
        }
        guard let log = pod["audit-log-path"] else { return }
        add("audit-log-path", log == "-" ? log : Self.auditLog)
        if log != "-" { verdict.notes.append("the audit log goes to \(Self.auditLog), where the service may write") }
    }

    private mutating func readControllerManager(_ pod: StaticPod) {
        // kubeadm names two controllers that Kubernetes does not run by default. Tern does.
        var names: [String] = (pod["controllers"] ?? "*").split(separator: ",").map(String.init)
        if names.contains("*") { names.removeAll { ["bootstrapsigner", "tokencleaner"].contains($0) } }
        if pod["allocate-node-cidrs"] != "true" { names.append("-node-ipam-controller") }
        if names != ["*"] { add("controllers", names.joined(separator: ",")) }
    }
}
