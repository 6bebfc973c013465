// Examines a running kubeadm cluster from one of its control-plane machines, and says what forbids its adoption. It only
// reads the cluster.
import API
import APIClient
import Adoption
import KVCore
import KVEtcd
import NIOCore
import NIOPosix
import NetHTTP
import NetPKI
import Program
import System

struct AdoptionCheck {
    /// The minor versions of Kubernetes that a master can replace, and whose kubelets it serves.
    private static let minorVersions: ClosedRange<Int> = 33...36
    private static let concurrentProbesMax: Int = 32
    let site: AdoptionSite
    let rehearsalSeconds: Int

    /// The settings of the manifests. Throws if this machine's own files forbid the adoption.
    func localSettings() throws -> MasterSettings {
        let kubeadm: KubeadmMachine = site.kubeadm
        let settings: MasterSettings = MasterSettings(
            try KubeadmComponent.allCases.map(kubeadm.pod), pki: kubeadm.pki.path, resolve: { Files.realPath($0) ?? $0 }
        )
        try kubeadm.pki.requireAuthorities()
        try Refusal.require(none: settings.verdict.refusals + leftovers() + kubeadm.copiedManifests())
        try site.requireService()
        return settings
    }

    /// Prints the findings, and returns what the adoption needs. Throws if it is refused.
    func run() async throws -> AdoptionRecord {
        let kubeadm: KubeadmMachine = site.kubeadm
        var settings: MasterSettings = try localSettings()
        let client: PlaneClient = try site.client(settings.machine, port: settings.apiPort)
        try settings.read(
            configuration: try await client.find(.configMaps, "kubeadm-config"),
            dns: try await client.find(.services, "kube-dns"))
        var verdict: Verdict = settings.verdict
        let machines: [ControlMachine] = try await machines(client, &verdict)
        var record: AdoptionRecord = AdoptionRecord(
            settings, machines: machines, etcdCluster: try await client.position().cluster)
        record.extraNames = settings.extraNames(try kubeadm.pki.servingNames(), machines: machines)
        record.known = KnownKinds(openAPI: try await client.json("/openapi/v2"))
        record.version = try await client.json("/version")["gitVersion"]?.string
        printLine("Machines: \(record.machines.map(\.name).joined(separator: ", "))")
        printLine("Settings of this master:" + record.flags.map { "\n  \($0)" }.joined())
        if !record.extraNames.isEmpty {
            printLine("Further names of the API: \(record.extraNames.joined(separator: ", "))")
        }
        verdict.add(try await versionsAndKubelets(client))
        verdict.refusals += try await Self.lastingNeeds(settings, client)
        verdict.notes += try kubeadm.outdatedProcesses()
        verdict.notes.append(
            "nodes may then also list what kube-proxy reads, and NetworkPolicies, as Tern's workers do")
        for note in verdict.notes { printLine("note: \(note)") }
        let copy: SnapshotContents = try await Self.imported(record, site, verdict.refusals)
        try await Rehearsal(site: site, record: record, copy: copy).run(beside: client, seconds: rehearsalSeconds)
        return record
    }

    /// Settings that stand in objects, and that matter only later.
    private static func lastingNeeds(_ settings: MasterSettings, _ client: PlaneClient) async throws -> [String] {
        var refusals: [String] = []
        if let text = try await client.find(.configMaps, "kubelet-config")?["data", "kubelet"]?.string,
            case let kubelet = try YAML.parse(text), kubelet["serverTLSBootstrap"] != true,
            kubelet["tlsCertFile"] == nil
        {
            refusals.append(
                "logs and exec would fail on nodes that join or upgrade: set 'serverTLSBootstrap: true' in the ConfigMap "
                    + "kubelet-config of kube-system")
        }
        guard settings.provisionsHostPaths else { return refusals }
        let classes: [JSON] = try await client.api.list(.storageClasses, namespace: nil, ListOptions()).items
        return refusals
            + classes.filter { $0["provisioner"] == "kubernetes.io/host-path" }.map {
                "Tern would provision no volumes of the StorageClass \($0.name)"
            }
    }

    /// etcd's current keys, converted. Throws if a key is refused, or if there are other `refusals`.
    static func imported(
        _ record: AdoptionRecord, _ site: AdoptionSite, _ refusals: [String] = []
    ) async throws -> SnapshotContents {
        let client: PlaneClient = try site.client(record.own, port: record.apiPort)
        var contents: SnapshotContents = try await client.snapshot(through: "\(site.scratch)/etcd.db")
        var store: ImportedStore = ImportedStore(
            etcd: contents.records, keys: try KubeadmPKI.keys(record.encryptionFile))
        let users: [String] = contents.auth.isEmpty ? [] : ["etcd has users or roles, which a master's store has not"]
        try Refusal.require(none: refusals + users + store.verdict.refusals)
        for note in store.verdict.notes { printLine("note: \(note)") }
        try store.addSettings(
            extraNames: record.extraNames, endpoint: record.endpoint, revision: contents.revision.next,
            now: Timestamp.nowSeconds())
        contents.records = store.records
        printLine("Converted \(store.objectCount) objects of revision \(contents.revision).")
        return contents
    }

    private func leftovers() -> [String] {
        [site.settingsFile, site.disabledSettingsFile, site.store, site.identity].filter(Files.exists).map {
            "\($0) exists, so this machine is or was a master: move it away"
        } + (site.kubeadm.hasParked ? ["\(site.kubeadm.parking) has manifests of an unknown adoption"] : [])
    }

    private func machines(_ client: PlaneClient, _ verdict: inout Verdict) async throws -> [ControlMachine] {
        let members: [PlaneClient.Member] = try await client.members()
        for member in members where member.machine == nil || member.name.isEmpty || member.isLearner {
            verdict.refusals.append("etcd's member at \(member.peerURL) is no started voter on port 2380")
        }
        let machines: [ControlMachine] = members.compactMap(\.machine)
        if !machines.contains(client.machine) { verdict.refusals.append("etcd has no member \(client.machine.entry)") }
        let servers: [JSON] =
            try await client.api.get(.endpoints, namespace: "default", name: "kubernetes")["subsets"]?.elements ?? []
        for address in servers.flatMap({ $0["addresses"]?.elements ?? [] }).compactMap({ $0["ip"]?.string })
        where !machines.contains(where: { $0.address == address }) {
            verdict.refusals.append("the API server at \(address) has no member of etcd, so it would go on serving")
        }
        return machines
    }

    private static func versionProblem(_ subject: String, _ version: String?) -> [String] {
        if let minor = version.flatMap(AdoptionRecord.minor), minorVersions.contains(minor) { return [] }
        return [
            "\(subject) has the version '\(version ?? "")', not 1.\(minorVersions.lowerBound) to 1.\(minorVersions.upperBound)"
        ]
    }

    private func versionsAndKubelets(_ client: PlaneClient) async throws -> Verdict {
        var verdict: Verdict = Verdict()
        verdict.refusals += Self.versionProblem(
            "kube-apiserver", try await client.json("/version")["gitVersion"]?.string)
        let nodes: [JSON] = try await client.api.list(.nodes, namespace: nil, ListOptions()).items
        for node in nodes {
            verdict.refusals += Self.versionProblem(
                "the kubelet of \(node.name)", node["status", "nodeInfo", "kubeletVersion"]?.string)
        }
        let tls: ClientTLS = try ClientTLS(trustRootsPEM: try SavedText.read("\(site.kubeadm.pki.path)/ca.crt"))
        let http: HTTPClient = HTTPClient(
            configuration: HTTPClientConfiguration(tls: tls), group: MultiThreadedEventLoopGroup.singleton)
        await withTaskGroup(of: Verdict.self) { group in
            for (index, node) in nodes.enumerated() {
                if index >= Self.concurrentProbesMax, let found = await group.next() { verdict.add(found) }
                group.addTask { await Self.probeKubelet(node, http) }
            }
            for await found in group { verdict.add(found) }
        }
        await http.shutdown()
        return verdict
    }

    /// Masters verify a kubelet's certificate, which kube-apiserver does only on request.
    private static func probeKubelet(_ node: JSON, _ http: HTTPClient) async -> Verdict {
        let address: JSON? = node["status", "addresses"]?.elements.first { $0["type"] == "InternalIP" }
        let port: Int64 = node["status", "daemonEndpoints", "kubeletEndpoint", "Port"]?.int ?? 10250
        var verdict: Verdict = Verdict()
        guard let host = address?["address"]?.string else {
            verdict.notes.append(
                "\(node.name) has no InternalIP, so it is unknown whether logs and exec will work there")
            return verdict
        }
        let endpoint: HTTPEndpoint = HTTPEndpoint(host: host, port: Int(port), isSecure: true)
        do throws(HTTPClientError) {
            _ = try await http.send(
                HTTPClientRequest(method: "GET", endpoint: endpoint, target: "/healthz", timeout: .seconds(10)))
        } catch {
            if case .tls = error {
                verdict.refusals.append(
                    "the kubelet of \(node.name) has no certificate of the cluster's CA, so logs and exec would fail: set "
                        + "'serverTLSBootstrap: true' in its configuration, restart it, and approve its request")
            } else {
                verdict.notes.append("it is unknown whether logs and exec will work on \(node.name): \(error)")
            }
        }
        return verdict
    }
}
