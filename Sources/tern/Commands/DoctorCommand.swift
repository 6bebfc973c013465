// `tern doctor`: finds problems of this machine and its cluster, and names the command that solves each. On a master it
// checks the whole cluster, on a worker this machine, elsewhere the development cluster. It changes nothing.
import API
import APIClient
import ArgumentParser
import Glibc
import NIOCore
import NetBalancer
import NetHTTP
import NetPKI
import Operations
import Worker

struct DoctorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor",
        abstract: "Say what is wrong with this machine and its cluster, and which command fixes it.",
        discussion: """
            Exits with 1 when something is wrong. On a master it looks at the whole cluster, on a worker at this \
            machine, and where 'tern up' was run at the development cluster.
            """)
    @Option(help: "A cluster's identity directory. [default: this master's]") var pkiDir: String?
    @Option(help: "With --pki-dir: the masters, host:port,host:port,...") var server: String?
    @Flag(help: "Show only what is wrong.") var quiet = false
    @OptionGroup var machine: MachineServices

    private static let podsMax = 5000

    func run() async throws {
        // The installed services' settings select the checks. With neither service and no `--pki-dir` the machine is
        // "bare": its prerequisites are checked, and the development cluster if it has one.
        let master = try machine.settings(.master), worker = try machine.settings(.worker)
        let isBare = master == nil && worker == nil && pkiDir == nil
        let layout = isBare && geteuid() == 0 ? Self.developmentCluster() : nil
        if let layout, HostHealth.isRunning(layout) { try layout.enterNetwork() }
        var isSound = true
        func show(_ findings: [Finding]) {
            for finding in findings where finding.trouble != nil || !quiet { say(Self.text(finding)) }
            isSound = isSound && findings.allSatisfy { $0.trouble == nil }
        }
        show([geteuid() == 0 ? Finding("root") : Finding("root", "missing", remedy: "run this as root, with sudo")])
        if worker != nil || isBare {
            let runtime = try worker?.withKubeletFile()["--container-runtime-endpoint"]
            show(try WorkerNeeds.findings(hasOtherRuntime: runtime != nil))
        }
        let health = MachineHealth(machine: machine)
        if let layout { show(try await development(layout)) } else if isBare { show(try health.network(nil)) }
        if let master { show(try health.master(master)) }
        if let worker {
            show(try health.worker(worker))
            show(try await PortProbe.overlay())
            if master == nil { show(await WorkerMasters(worker, machine).findings()) }
        }
        // The cluster is checked with the identity in `--pki-dir`, or else with that of this machine's master.
        if let directory = pkiDir ?? (master == nil ? nil : "\(machine.dataDir)/pki") {
            let address =
                "\((master?["--advertise-address"] ?? "127.0.0.1").bracketed):\(master?["--secure-port"] ?? "6443")"
            let servers = server ?? (pkiDir == nil ? address : "127.0.0.1:6443")
            show(try await cluster(directory, servers.split(separator: ",").map(String.init)))
            if !isSound { say("\nThe whole cluster in a browser: tern dashboard") }
        }
        if !isSound { throw ExitCode(1) }
    }

    private static func text(_ finding: Finding) -> String {
        guard let trouble = finding.trouble else { return "ok      \(finding.subject)" }
        let remedy = finding.remedy ?? ""
        if trouble == "missing" { return "missing \(finding.subject): \(remedy)" }
        return "trouble \(finding.subject): \(trouble)" + (remedy.isEmpty ? "" : "\n        -> \(remedy)")
    }

    // MARK: - The development cluster

    private static func developmentCluster() -> Layout? {
        do {
            let layout = try Layout.current()
            return Files.exists(layout.portFile) ? layout : nil
        } catch { return nil }
    }

    private func development(_ layout: Layout) async throws -> [Finding] {
        guard HostHealth.isRunning(layout) else {
            return [Finding("development cluster", "it does not run", remedy: "tern up")]
        }
        let hosts = try HostHealth(layout: layout).findings()
        let servers = layout.masterEndpoints.split(separator: ",").map(String.init)
        // Drops the findings about the master and the node of a host that already has a finding of its own ("host m1").
        let known = hosts.filter { $0.trouble != nil }.flatMap { finding in
            ["master", "node"].map { "\($0) \(finding.subject.dropFirst("host ".count))" }
        }
        return hosts + (try await cluster(layout.pki, servers, at: .development)).filter { !known.contains($0.subject) }
    }

    // MARK: - The cluster

    private func cluster(
        _ directory: String, _ servers: [String], at place: ServicePlace = .machines
    ) async throws -> [Finding] {
        let access = try ClusterAccess(identity: directory, servers: servers).open()
        let now = Timestamp.nowSeconds()
        let authority = try ClientCertificate(pem: access.authorityPEM).notAfter
        var found = [
            Diagnosis.certificate("cluster's authority", end: Double(authority), now: now, isAuthority: true)
        ]
        var silent: Set<String> = []
        do {
            let masters = try await access.masterFacts(identity: directory)
            found += Diagnosis.masters(masters, now: now, at: place)
            silent = Set(masters.filter { $0.metrics == nil }.map(\.name))
        } catch {
            found.append(try await silence(of: servers, access, error))
            await access.client.shutdown()
            return found
        }
        do throws(StatusError) {
            let nodes = try await access.client.list(.nodes, namespace: nil, ListOptions()).items
            // Kubelet ports are probed only when this runs on a master, with its own identity: other machines may have
            // no access to them. A failed probe is reported only for a node that has no other problem.
            let unreached = place == .machines && pkiDir == nil ? await PortProbe.kubelets(of: nodes) : []
            found += Diagnosis.nodes(nodes, at: place).map { node in
                node.trouble == nil ? unreached.first { $0.subject == node.subject } ?? node : node
            }
            silent.formUnion(nodes.filter(Diagnosis.isSilent).map(\.name))
            let pods = try await access.client.list(.pods, namespace: nil, ListOptions(limit: Self.podsMax)).items
            // These events show that two machines use the same node name.
            let twins = ListOptions(fieldSelector: "reason=DuplicateNode")
            found += Diagnosis.twins(try await access.client.list(.events, namespace: nil, twins).items)
            // Skips the pods on unresponsive machines, because the machine's own finding already explains them.
            found += Diagnosis.pods(pods.filter { !silent.contains($0["spec", "nodeName"]?.string ?? "") }, now: now)
        } catch {
            found.append(Finding("API", "it does not list nodes and pods: \(error.message)", remedy: "see the masters"))
        }
        await access.client.shutdown()
        return found
    }

    /// Explains why no master reports its state, from `/readyz` if a master still answers there.
    private func silence(
        of servers: [String], _ access: ClusterAccess.Access, _ error: any Error
    ) async throws -> Finding {
        do throws(StatusError) {
            let answer = try await access.client.raw("GET", "/readyz")
            let reason = Diagnosis.failing(String(buffer: answer.body))
            // With `keep: 0`, `surplus` returns all backups, the oldest first.
            let newest = BackupName.surplus(Files.names(in: MachineHealth.backups), keep: 0).last
            let backup = newest.map { "\(MachineHealth.backups)/\($0)" } ?? "BACKUP"
            return Finding(
                "masters", "the one at \(servers.joined(separator: ", ")) serves nothing: \(reason)",
                remedy: "start the other masters; if none has the data: tern restore \(backup)")
        } catch {
            let moved = try machine.settings(.master)?["--advertise-address"].flatMap {
                try MachineAddress.problem(ofMaster: $0)
            }
            return Finding(
                "masters", "none answers at \(servers.joined(separator: ", ")): \(moved?.trouble ?? "\(error)")",
                remedy: moved?.remedy ?? "systemctl restart tern-master; its log: journalctl -u tern-master")
        }
    }
}
