// The cluster on which a command acts, and the one way to a master that answers. For a development cluster, making the
// target starts the command again with the rights and inside the network that it needs. So a command makes its target
// before it prints or reads anything.
import API
import DevCluster
import Glibc
import Identity
import KVReplica
import Machine
import NetBalancer
import NetPKI
import Operations
import Program
import System

package struct ClusterTarget {
    private static let defaultServer: String = "127.0.0.1:6443"

    let source: ClusterSource
    let request: ClusterRequest
    private let alternative: String?

    package init(_ request: ClusterRequest) throws {
        let place = try Surroundings(request)
        guard let target = try ClusterTarget(request, in: place) else {
            throw ClusterChoice.absence(request, in: place)
        }
        self = target
    }

    /// nil if there is no cluster.
    init?(_ request: ClusterRequest, in place: Surroundings) throws {
        guard let choice = try ClusterChoice.make(request, in: place) else { return nil }
        (source, self.request, alternative) = (choice.source, request, choice.alternative)
        let reason = "to read the cluster's identity"
        if let layout {
            if HostHealth.isRunning(layout) { try layout.enterNetwork() } else { try layout.requireRights(reason) }
        }
        if master != nil, !place.mayReadKeys { try requireRoot(reason) }
        guard let other = alternative ?? kubectlElsewhere(place) else { return }
        let note = "note: this acts on \(source.title). \(other)."
        if request.changes { printError(note) } else { printProgress(note) }
    }

    var machine: MachineServices { request.machine }
    package var layout: Layout? { if case .development(let layout) = source { layout } else { nil } }
    var master: InstalledMaster? { if case .installed(let master) = source { master } else { nil } }
    var hasKeys: Bool { if case .kubeconfig = source { false } else { true } }

    /// Decides which commands a remedy names.
    package var environment: RunEnvironment {
        guard case .kubeconfig(let files) = source else { return layout == nil ? .machines : .development }
        return files.allSatisfy { ("/" + $0).hasSuffix("/.tern/kubeconfig") } ? .development : .machines
    }

    var backupDirectory: String { layout.map { "\($0.root)/backups" } ?? MachineHealth.backupDirectory }

    /// The directory with the cluster's CAs and keys.
    package func identity() throws -> String {
        switch source {
        case .development(let layout): layout.pki
        case .installed(let master): master.identity
        case .identity(let directory): directory
        case .kubeconfig:
            throw CommandFailure("this needs the cluster's keys, which a kubeconfig lacks: run it on a master")
        }
    }

    /// Throws for a development cluster. `action` begins the message, and `instead` names what works there.
    func requireMachines(_ action: String, instead: String) throws {
        guard layout != nil else { return }
        throw CommandFailure("\(action) needs installed machines, and this is a development cluster: \(instead)")
    }

    // MARK: - Masters

    /// A connection that begins with a ready master if there is one, and fails over to the others.
    package func connect() async throws -> ClusterConnection {
        if case .kubeconfig(let files) = source {
            return try ClusterConnection(kubeconfigs: files, context: request.context)
        }
        return try await search().open()
    }

    /// The store that `--endpoint` names, or else that of the master which `connect` would begin with.
    package func store() async throws -> StoreClient {
        if let url = request.storeURL { return try StoreClient(url: url, identity: try identity()) }
        let search = try await search()
        var store = try StoreClient(url: try await storeURL(search), identity: try identity())
        store.hasMajority = search.isReady
        return store
    }

    /// Asks the first servers, and the masters that this machine has recorded unless one of the first is ready.
    func search() async throws -> MasterSearch {
        var search = try await MasterSearch(try firstServers(), identity: try identity())
        if !search.isReady { try await search.ask(try recordedServers()) }
        return search
    }

    /// The masters' APIs as far as they are known without asking one.
    func firstServers() throws -> [String] {
        if let layout, !HostHealth.isRunning(layout) {
            throw CommandFailure(
                "the cluster does not run here: 'make up' or 'tern up' starts it"
                    + (alternative.map { ". \($0)" } ?? ""))
        }
        if let servers = request.servers { return servers }
        if let layout { return layout.masters.map { "\($0.address.bracketed):\(layout.apiPort)" } }
        return [try machine.master()?.hostAndPort ?? Self.defaultServer]
    }

    /// The members that this machine's master has recorded. A clone, which lacks the master's address, gets none.
    func recordedMembers() throws -> [(name: String, host: String)] {
        guard request.servers == nil, let master, try MachineAddress.problem(ofMaster: master.host) == nil else {
            return []
        }
        return try ClusterRecord(master.identity)?.members.map { ($0.name, $0.host) } ?? []
    }

    private func recordedServers() throws -> [String] {
        guard let master else { return [] }
        return try recordedMembers().filter { $0.host != master.host }.map { "\($0.host.bracketed):\(master.port)" }
    }

    private func storeURL(_ search: MasterSearch) async throws -> String {
        let port = layout?.etcdPort ?? master?.storePort
        if port == nil, search.silence == nil { return try await search.open().closing { try await $0.storeURL() } }
        let host = search.servers.first.flatMap { Backend($0) }?.host ?? "127.0.0.1"
        return "https://\(host.bracketed):\(try port ?? InstalledMaster.storePort(machine.settings(.master)))"
    }

    /// Says that kubectl reaches another cluster than this command, if its kubeconfig has a different CA.
    private func kubectlElsewhere(_ place: Surroundings) -> String? {
        let files =
            place.variableKubeconfigs.isEmpty ? place.homeKubeconfig.map { [$0] } ?? [] : place.variableKubeconfigs
        guard layout != nil || master != nil, !request.machine.isNamed, !files.isEmpty else { return nil }
        do {
            let theirs = try UserContext(kubeconfigs: files, context: nil).authority?.text() ?? ""
            let own = try pemCertificates(try PrivateFile.read("\(try identity())/ca.crt"))
            if try pemCertificates(theirs).contains(where: own.contains) { return nil }
        } catch { return nil }
        return "\(place.variableKubeconfigs.isEmpty ? files[0] : "KUBECONFIG") names another one"
            + (request.need == .api ? "; for that, add --kubeconfig" : "")
    }
}

extension Surroundings {
    init(_ request: ClusterRequest) throws {
        self.init()
        let named = (environmentVariable("KUBECONFIG") ?? "").split(byte: ":").map(String.init).filter { !$0.isEmpty }
        variableKubeconfigs = named.filter(Files.exists)
        if variableKubeconfigs.isEmpty { missingKubeconfigs = named }
        homeKubeconfig = environmentVariable("HOME").map { "\($0)/.kube/config" }.flatMap {
            Files.exists($0) ? $0 : nil
        }
        machineKubeconfig = ["\(request.machine.configDir)/kubeconfig"].first(where: Files.exists)
        guard request.kubeconfig == nil, request.pkiDir == nil else { return }
        if !request.machine.isNamed { development = try Layout.existing() }
        guard request.need != .user else { return }
        master = try request.machine.master()
        hasWorker = Files.exists(request.machine.settingsFile(.worker))
        if let master { mayReadKeys = access(master.identity, R_OK | X_OK) == 0 || errno != EACCES }
        let identity = "\(request.machine.dataDir)/pki"
        if master == nil, Files.exists("\(identity)/sa.key") { identityWithoutSettings = identity }
    }
}
