// Translates the manifests of one kubeadm machine into the flags of the master that replaces them. Where the defaults
// of Kubernetes and Tern differ, the cluster keeps those of Kubernetes. No I/O.
import API
import NetPKI

package struct MasterSettings: Sendable {
    package static let auditLog: String = "/var/log/tern/audit.log"
    private static let etcdElectionMilliseconds: Int = 1000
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
    /// Whether the controller manager provisions volumes of `kubernetes.io/host-path`, which Tern does not.
    package private(set) var provisionsHostPaths: Bool = false
    private let pki: String
    private let resolve: @Sendable (String) -> String

    package var apiPort: Int { value("secure-port").flatMap { Int($0) } ?? 6443 }

    /// `pki` is kubeadm's directory with the CAs. `resolve` follows the links in a path.
    package init(_ pods: [StaticPod], pki: String, resolve: @escaping @Sendable (String) -> String = { $0 }) {
        (self.pki, self.resolve) = (pki, resolve)
        machine = ControlMachine(
            name: pods.first { $0.component == .etcd }?["name"] ?? "",
            address: pods.first { $0.component == .apiServer }?["advertise-address"] ?? "")
        for pod in pods {
            for flag in pod.settings where pod[flag.name] != nil && !flag.value.isEmpty { translate(flag, pod) }
            for name in pod.variables {
                verdict.notes.append("the master does not get the variable \(name) of \(pod.component.fileName)")
            }
            switch pod.component {
            case .etcd: readEtcd(pod)
            case .apiServer: readAPIServer(pod)
            case .controllerManager: readControllerManager(pod)
            case .scheduler: keepClosed("scheduler-port", pod)
            }
        }
        for pod in pods { noteWiderPorts(of: pod) }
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
        case .identity(let name) where pod.hostPath(flag.value).map(resolve) != resolve("\(pki)/\(name)"):
            refuse(pod, flag.name, "Tern takes over only \(pki)/\(name), and works with no external CA")
        case .gates:
            let unlike: String = FeatureGates(flag.value).unlikeTern.joined(separator: ", ")
            if !unlike.isEmpty { refuse(pod, flag.name, "Tern works only as Kubernetes 1.36's default for \(unlike)") }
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
        // An operator who has raised etcd's timeout knows of slow disks or links.
        if let election = pod["election-timeout"].flatMap({ Int($0) }), election > Self.etcdElectionMilliseconds {
            add("heartbeat-interval", pod["heartbeat-interval"] ?? "100")
            add("election-timeout", "\(election)")
        }
        if let urls = pod["listen-metrics-urls"] {
            verdict.notes.append("\(urls) closes; the store's metrics are among those of the API's /metrics")
        }
    }

    /// A master serves all its ports on one address, so it closes one that only loopback could reach.
    private mutating func keepClosed(_ port: String, _ pod: StaticPod) {
        guard let address = pod["bind-address"], address == "::1" || address.hasPrefix("127.") else { return }
        add(port, "0")
        verdict.notes.append(
            "the port of \(pod.component.rawValue) was on loopback only, and closes; --\(port) opens it")
    }

    /// Notes each port that the master serves on an address on which this component did not listen.
    private mutating func noteWiderPorts(of pod: StaticPod) {
        let everywhere = ["0.0.0.0", "::"]
        func hosts(_ flag: String) -> [String] {
            (pod[flag] ?? "http://localhost:0").split(separator: ",").map { url in
                let address = url.split(separator: "/").last ?? ""
                return address[..<(address.lastIndex(of: ":") ?? address.endIndex)].filter { !"[]".contains($0) }
            }
        }
        let bound = [pod["bind-address"] ?? everywhere[0]]
        let ports: [(number: Int, hosts: [String])] =
            switch pod.component {
            case .etcd: [(2379, hosts("listen-client-urls")), (2380, hosts("listen-peer-urls"))]
            case .controllerManager: value("controller-manager-port") == nil ? [(10257, bound)] : []
            case .scheduler: value("scheduler-port") == nil ? [(10259, bound)] : []
            case .apiServer: []
            }
        let address = value("bind-address") ?? everywhere[0]
        for port in ports where Set(port.hosts).isDisjoint(with: everywhere + [address]) {
            verdict.notes.append(
                "port \(port.number) of \(pod.component.rawValue) was open on \(port.hosts.joined(separator: " and ")) "
                    + "only; a master opens it on \(everywhere.contains(address) ? "all addresses" : address)")
        }
    }

    /// A master's key is ECDSA, whereas kubeadm's is RSA, so each allowed suite brings its twin.
    private mutating func readTLS(_ pod: StaticPod) {
        if let version = pod["tls-min-version"] {
            let isTooOld: Bool = ["VersionTLS10", "VersionTLS11"].contains(version)
            if isTooOld { verdict.notes.append("clients need TLS 1.2") } else { add("tls-min-version", version) }
        }
        guard let named = pod["tls-cipher-suites"]?.split(separator: ",").map(String.init) else { return }
        let twins: [String] = named.map { $0.replacing("_ECDHE_RSA_", with: "_ECDHE_ECDSA_") }
        let suites: [String] = (named + twins.filter { !named.contains($0) }).filter { suite in
            do { _ = try TLSRules(kubernetesMinimum: nil, suites: suite) } catch { return false }
            return true
        }
        let servesOldClients: Bool = named.contains { $0.contains("_WITH_") }
        guard !suites.isEmpty, !servesOldClients || suites.contains(where: { $0.contains("_ECDSA_") }) else {
            return refuse(pod, "tls-cipher-suites", "a master needs a suite with ECDHE and AES or ChaCha20")
        }
        add("tls-cipher-suites", suites.joined(separator: ","))
        if suites != named { verdict.notes.append("the cipher suites gain their ECDSA twins, and lose outdated ones") }
    }

    private mutating func readAPIServer(_ pod: StaticPod) {
        if !["127.0.0.1", "[::1]", machine.address.bracketed].contains(where: {
            pod["etcd-servers"] == "https://\($0):\(ControlMachine.storePort)"
        }) {
            refuse(pod, "etcd-servers", "only a cluster whose API servers each use their own machine's etcd is adopted")
        }
        for name in ["allow-privileged", "enable-bootstrap-token-auth"] where pod[name] == nil {
            refuse(pod, name, "Tern works only as with true")
        }
        if pod["kubelet-preferred-address-types"]?.hasPrefix("InternalIP") != true {
            verdict.notes.append(
                "masters reach a node by its InternalIP, whatever --kubelet-preferred-address-types says")
        }
        readTLS(pod)
        if let path = pod["encryption-provider-config"] {
            encryptionFile = file("encryption-provider-config", path, pod)
        }
        for flag in pod.settings where flag.name == "service-account-key-file" {
            if let path = file(flag.name, flag.value, pod), resolve(path) != resolve("\(pki)/sa.pub") {
                add(flag.name, path)
            }
        }
        guard let log = pod["audit-log-path"] else { return }
        add("audit-log-path", log == "-" ? log : Self.auditLog)
        if log != "-" { verdict.notes.append("the audit log goes to \(Self.auditLog), where the service may write") }
    }

    private mutating func readControllerManager(_ pod: StaticPod) {
        keepClosed("controller-manager-port", pod)
        provisionsHostPaths = pod["enable-hostpath-provisioner"] == "true"
        if provisionsHostPaths { verdict.notes.append("Tern provisions no volumes of kubernetes.io/host-path") }
        // kubeadm names two controllers that Kubernetes does not run by default. Tern does.
        var names: [String] = (pod["controllers"] ?? "*").split(separator: ",").map(String.init)
        if names.contains("*") { names.removeAll { ["bootstrapsigner", "tokencleaner"].contains($0) } }
        if pod["allocate-node-cidrs"] != "true" { names.append("-node-ipam-controller") }
        add("controllers", (names + ["-replica-spread-controller"]).joined(separator: ","))
    }
}
