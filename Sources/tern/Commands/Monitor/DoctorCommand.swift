// `tern doctor`: finds problems of this machine and its cluster, and names the command that solves each. On a master it
// checks the whole cluster, on a worker this machine, elsewhere the development cluster. No check changes anything.
import API
import APIClient
import ArgumentParser
import Glibc
import Health
import Identity
import KVReplica
import NIOCore
import NetBalancer
import NetHTTP
import NetPKI
import Operations
import System

struct DoctorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor",
        abstract: "Say what is wrong with this machine and its cluster, and which command fixes it.",
        discussion: """
            Exits with 1 when something is wrong. Checks the whole cluster on a master, this machine on a worker, and \
            the development cluster in a directory where 'tern up' was run. A single master and the lack of offsite \
            backups put the verdict at risk, but are only notes for the exit status.
            """)
    @Option(help: "A cluster's identity directory. [default: this master's]") var pkiDir: String?
    @Option(help: "With --pki-dir: the masters, host:port,host:port,...") var server: String?
    @Flag(help: "Show only what is wrong.") var quiet = false
    @Flag(help: "Also say what the death of each machine would do. This causes no fault.") var whatIf = false
    @Option(name: .shortAndLong, help: "The form of the report.") var output: Output = .text
    @OptionGroup var acceptance: AcceptArguments
    @OptionGroup var machine: MachineServices

    enum Output: String, CaseIterable, ExpressibleByArgument { case text, json }

    /// At most this many pods are checked.
    private static let podsMax = 5000

    /// The lines about a cluster, its verdict, and the pod ranges of the machines that those lines report as down.
    private typealias ClusterReport = (findings: [Finding], level: HealthLevel, downRanges: [CIDR])

    func run() async throws {
        // The installed services' settings select the checks. With neither service and no `--pki-dir`, the machine's
        // prerequisites are checked, and the development cluster if it has one.
        let master = try machine.settings(.master), worker = try machine.settings(.worker)
        let hasNoInstallation = master == nil && worker == nil && pkiDir == nil
        let layout = hasNoInstallation ? try Self.developmentCluster() : nil
        // Masters on loopback need neither root nor what a worker needs.
        let needsMachine = layout?.isOnLoopback != true
        // `enterNetwork` starts this command again inside the development cluster's network namespace.
        if let layout, HostHealth.isRunning(layout) { try layout.enterNetwork() }
        if acceptance.isGiven { return try await changeAccepted(layout, master) }
        var isHealthy = true
        var level: HealthLevel?
        var reported: [Finding] = []
        // A finding is the result of one check. A passed check is printed unless `--quiet` is set.
        func report(_ findings: [Finding]) {
            for finding in findings where finding.trouble != nil || !quiet {
                if output == .text { printLine(Self.format(finding)) } else { reported.append(finding) }
            }
            isHealthy = isHealthy && findings.allSatisfy { $0.trouble == nil }
        }
        let root = geteuid() == 0 ? Finding("root") : Finding("root", "missing", remedy: "run this as root, with sudo")
        if needsMachine { report([root]) }
        if root.trouble == nil, layout == nil, KubeadmMachine.isAdopted {
            report(try KubeadmMachine(directory: KubeadmMachine.defaultDirectory).findings(hasMaster: master != nil))
        }
        if worker != nil || (hasNoInstallation && needsMachine) {
            let runtime = try worker?.withKubeletFile()["--container-runtime-endpoint"]
            report(try WorkerPrerequisites.findings(hasExternalRuntime: runtime != nil))
        }
        let health = MachineHealth(machine: machine)
        if let layout {
            let cluster: ClusterReport = try await checkDevelopmentCluster(layout)
            report(cluster.findings)
            level = cluster.level
        } else if hasNoInstallation {
            report(try health.checkNetwork(nil))
        }
        if let master { report(try health.checkMaster(master)) }
        if let worker {
            report(try health.checkWorker(worker))
            if master == nil { report(await MasterReachability(worker, machine).findings()) }
        }
        var installed: ClusterReport?
        if let (directory, servers) = installedCluster(master) {
            installed = try await checkCluster(directory, servers)
            report(installed?.findings ?? [])
            level = installed?.level
        }
        if worker != nil { report(try await PortProbe.overlay(except: installed?.downRanges ?? [])) }
        if installed != nil, !isHealthy, output == .text {
            printLine("\nThe whole cluster in a browser: tern dashboard")
        }
        var document = Self.document(reported, isHealthy: isHealthy, level)
        if let level, output == .text, !quiet || !isHealthy { printLine("\nverdict: \(level.rawValue)") }
        if whatIf { await adviseOnLosses(layout, &document) }
        if output == .json { printLine(document.text) }
        if !isHealthy { throw ExitCode(1) }
    }

    /// The cluster is checked with the identity in `--pki-dir`, or else with that of this machine's master.
    private func installedCluster(_ master: ServiceFlags?) -> (directory: String, servers: [String])? {
        guard let directory = pkiDir ?? (master == nil ? nil : "\(machine.dataDir)/pki") else { return nil }
        let host = master?["--advertise-address"] ?? "127.0.0.1"
        let address = "\(host.bracketed):\(master?["--secure-port"] ?? "6443")"
        let servers = server ?? (pkiDir == nil ? address : "127.0.0.1:6443")
        return (directory, servers.split(separator: ",").map(String.init))
    }

    private func changeAccepted(_ layout: Layout?, _ master: ServiceFlags?) async throws {
        let connection: ClusterAccess.Connection
        if let layout {
            try layout.enterNetwork()
            connection = try layout.connectToMasters()
        } else if let (directory, servers) = installedCluster(master) {
            connection = try await MasterSearch(servers, identity: directory).open()
        } else {
            throw CommandFailure("this machine has no master: run this on one, or give --pki-dir and --server")
        }
        try await acceptance.run(connection.client, asJSON: output == .json)
        await connection.client.shutdown()
    }

    /// `level` is nil if no cluster was checked.
    private static func document(_ findings: [Finding], isHealthy: Bool, _ level: HealthLevel?) -> JSON {
        let entries: [JSON] = findings.map { finding in
            var entry: JSON = ["subject": .string(finding.subject)]
            entry["trouble"] = finding.trouble.map { .string($0) }
            entry["remedy"] = finding.remedy.map { .string($0) }
            entry["finding"] = finding.health?.tree
            return entry
        }
        var document: JSON = ["healthy": .bool(isHealthy), "findings": .array(entries)]
        if let level { document["verdict"] = .string(level.rawValue) }
        return document
    }

    /// The lines for a finding of the verdict that does not count as trouble.
    private static func note(_ subject: String, _ finding: HealthFinding) -> String {
        let text: String = "\(subject): \(finding.evidence)".escapingControls
        if finding.isAccepted { return "ok      \(text) [\(finding.name), accepted]" }
        let canBeAccepted: Bool = FindingName(rawValue: finding.name)?.canBeAccepted == true
        return "note    \(text) [\(finding.name)]\n        to mend it: \(finding.remedy)"
            + (canBeAccepted ? "\n        to accept it: tern doctor --accept \(finding.name)" : "")
    }

    /// The lines for one finding. The trouble "missing" marks an absent prerequisite, which gets a shorter form.
    private static func format(_ finding: Finding) -> String {
        guard let trouble = finding.trouble else {
            return finding.health.map { note(finding.subject, $0) } ?? "ok      \(finding.subject)"
        }
        let remedy = finding.remedy ?? ""
        let name: String = finding.health.map { " [\($0.name)]" } ?? ""
        if trouble == "missing" { return "missing \(finding.subject): \(remedy)" }
        return "trouble \(finding.subject): \(trouble)\(name)".escapingControls
            + (remedy.isEmpty ? "" : "\n        -> \(remedy)")
    }

    // MARK: - The development cluster

    /// The names and paths of the current directory's development cluster; nil if `tern up` has not created one, or
    /// if it needs root.
    private static func developmentCluster() throws -> Layout? {
        do {
            let layout = try Layout.current()
            return Files.exists(layout.portFile) && (layout.isOnLoopback || geteuid() == 0) ? layout : nil
        } catch is CommandFailure { return nil }
    }

    private func checkDevelopmentCluster(_ layout: Layout) async throws -> ClusterReport {
        guard HostHealth.isRunning(layout) else {
            return ([Finding("development cluster", "it does not run", remedy: "tern up")], .failing, [])
        }
        let hostFindings = try HostHealth(layout: layout).findings()
        let servers = layout.masterEndpoints.split(separator: ",").map(String.init)
        // Drops the findings about the master and the node of a host that already has a finding of its own ("host m1").
        let explainedSubjects = hostFindings.filter { $0.trouble != nil }.flatMap { finding in
            ["master", "node"].map { "\($0) \(finding.subject.dropFirst("host ".count))" }
        }
        let cluster: ClusterReport = try await checkCluster(layout.pki, servers, at: .development)
        var hosts: [Finding] = HostHealth(layout: layout).advising(hostFindings, beside: cluster.findings)
        for index in hosts.indices where hosts[index].trouble != nil {
            hosts[index].health = cluster.findings.compactMap(\.health).first {
                "host \($0.subject)" == hosts[index].subject
            }
        }
        return (hosts + cluster.findings.filter { !explainedSubjects.contains($0.subject) }, cluster.level, [])
    }

    // MARK: - The cluster

    /// Checks the CA, masters, nodes and pods. `directory` holds the cluster's CAs and keys. `place` selects the
    /// suggested commands: those for real machines or for the development cluster.
    private func checkCluster(
        _ directory: String, _ servers: [String], at place: RunEnvironment = .machines
    ) async throws -> ClusterReport {
        var search = try await MasterSearch(servers, identity: directory)
        if search.silence != nil { try await search.ask(try recordedServers()) }
        let connection = try search.open()
        let now = Timestamp.nowSeconds()
        let caExpiry = Double(try ClientCertificate(pem: connection.authorityPEM).notAfter)
        let authority: Finding = Diagnosis.certificate(
            "cluster's authority", end: caExpiry, now: now, isAuthority: true)
        // No master can be asked then.
        guard caExpiry >= now else {
            await connection.client.shutdown()
            return ([authority], .failing, [])
        }
        let masters: [MasterFacts]
        do {
            if let silence = search.silence { throw silence }
            masters = try await connection.masterFacts(identity: directory)
        } catch {
            var explanation: Finding = try await explainUnresponsiveMasters(
                of: search.servers, connection, search.silence)
            if place == .development { explanation.remedy = "tern heal; the masters' logs are in .tern/log" }
            await connection.client.shutdown()
            return ([authority, explanation], .failing, [])
        }
        var nodes: [JSON]?
        var others: [Finding] = await APIAddress.findings(masters) + Diagnosis.offsite(masters)
        do throws(StatusError) {
            nodes = try await connection.client.list(.nodes, namespace: nil, ListOptions()).items
            others += try await checkPods(connection.client, masters, nodes ?? [], now: now)
        } catch {
            others.append(
                Finding("API", "it does not list nodes and pods: \(error.message)", remedy: "see the masters"))
        }
        // These come from workers' events, and name the log of an installed machine.
        for index in others.indices where place == .development && others[index].subject.hasPrefix("node ") {
            others[index].remedy = "see .tern/log/\(others[index].subject.dropFirst("node ".count)).log"
        }
        var evidence = HealthEvidence(masters, nodes: nodes, at: place)
        evidence.authorityEnd = caExpiry
        let verdict = Verdict(told: await Self.toldVerdict(connection), seeing: evidence, now: now)
        await connection.client.shutdown()
        var findings: [Finding] = Diagnosis.findings(of: verdict, masters: masters, nodes: nodes, now: now)
        if !findings.contains(where: { $0.subject == authority.subject }) { findings.insert(authority, at: 0) }
        // Kubelet ports are probed only when this runs on a master, with its own identity: other machines may have no
        // access to them.
        let unreached: [Finding] = place == .machines && pkiDir == nil ? await PortProbe.kubelets(of: nodes ?? []) : []
        findings.removeAll { line in line.trouble == nil && unreached.contains { $0.subject == line.subject } }
        return (findings + unreached + others, verdict.level, Self.downRanges(nodes ?? [], masters))
    }

    /// The names of the masters that do not answer, and of the nodes whose heartbeats have stopped.
    private static func silentMachines(_ nodes: [JSON], _ masters: [MasterFacts]) -> Set<String> {
        Set(masters.filter { $0.metrics == nil }.map(\.name) + nodes.filter(Diagnosis.isSilent).map(\.name))
    }

    private static func downRanges(_ nodes: [JSON], _ masters: [MasterFacts]) -> [CIDR] {
        let silent: Set<String> = silentMachines(nodes, masters)
        return nodes.filter { silent.contains($0.name) }.flatMap { $0["spec", "podCIDRs"]?.elements ?? [] }
            .compactMap { $0.string.flatMap { CIDR($0) } }
    }

    /// The verdict of the master; nil if it gives none, which the verdict of this command then reports.
    private static func toldVerdict(_ connection: ClusterAccess.Connection) async -> Verdict? {
        do {
            let response = try await connection.client.raw("GET", "\(Verdict.path)?format=json")
            return Verdict(try JSON.parse(Array(response.body.readableBytesView)))
        } catch { return nil }
    }

    /// Checks the pods, and the events that report trouble on nodes.
    private func checkPods(
        _ client: RESTClient, _ masters: [MasterFacts], _ nodes: [JSON], now: Double
    ) async throws(StatusError) -> [Finding] {
        let pods = try await client.list(.pods, namespace: nil, ListOptions(limit: Self.podsMax)).items
        // These events show that two machines use the same node name.
        let duplicateNodeEvents = ListOptions(fieldSelector: "reason=DuplicateNode")
        var findings = Diagnosis.duplicateNodes(
            try await client.list(.events, namespace: nil, duplicateNodeEvents).items)
        let stalls: ListOptions = ListOptions(fieldSelector: "reason=WatchStalled")
        findings += Diagnosis.stalledWatches(
            try await client.list(.events, namespace: "default", stalls).items, nodes: nodes, now: now)
        findings += Diagnosis.strandedPods(pods, nodes: nodes)
        // Skips the pods on unresponsive machines, because the machine's own finding already explains them.
        let silent = Self.silentMachines(nodes, masters)
        return findings
            + Diagnosis.pods(pods.filter { !silent.contains($0["spec", "nodeName"]?.string ?? "") }, now: now)
    }

    /// The other masters that this machine's master has recorded. They tell about the cluster while it is down.
    private func recordedServers() throws -> [String] {
        guard pkiDir == nil, server == nil, let own = try machine.settings(.master).map({ InstalledMaster($0) }),
            try MachineAddress.problem(ofMaster: own.host) == nil
        else { return [] }
        let hosts: [String] = try ClusterRecord(own.identity)?.members.map(\.host) ?? []
        return hosts.filter { $0 != own.host }.map { "\($0.bracketed):\(own.port)" }
    }

    /// Explains why no master reports its state, from `/readyz` if a master still answers there.
    private func explainUnresponsiveMasters(
        of servers: [String], _ connection: ClusterAccess.Connection, _ silence: StatusError?
    ) async throws -> Finding {
        do throws(StatusError) {
            if let silence { throw silence }
            let response = try await connection.client.raw("GET", "/readyz")
            let date: String = response.header("date") ?? ""
            if let clock = ClockDifference(date: date, now: Timestamp.nowSeconds())?.trouble {
                return Finding("masters", clock, remedy: "on the machine that is wrong: \(ClockDifference.remedy)")
            }
            let reason = Diagnosis.failedChecks(String(buffer: response.body))
            // With `keep: 0`, `surplus` returns all backups, the oldest first.
            let newest = BackupName.surplus(Files.names(in: MachineHealth.backupDirectory), keep: 0).last
            let backup = newest.map { "\(MachineHealth.backupDirectory)/\($0)" } ?? "BACKUP"
            return Finding(
                "masters", "the one at \(servers.joined(separator: ", ")) serves nothing: \(reason)",
                remedy: "start the other masters; if none has the data: tern restore \(backup)")
        } catch {
            let addressProblem = try machine.settings(.master)?["--advertise-address"].flatMap {
                try MachineAddress.problem(ofMaster: $0)
            }
            return Finding(
                "masters",
                "none answers at \(servers.joined(separator: ", ")): \(addressProblem?.trouble ?? "\(error)")",
                remedy: addressProblem?.remedy ?? "systemctl restart tern-master; its log: journalctl -u tern-master")
        }
    }
}
