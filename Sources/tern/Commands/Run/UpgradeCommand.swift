// `tern upgrade plan`: inspects a running cluster and prints the steps that upgrade it to this binary's version. It
// changes nothing.
import API
import APIClient
import ArgumentParser
import KVCore
import NIOCore
import NetHTTP
import NetPKI
import Operations
import System

struct UpgradeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "upgrade", abstract: "Upgrade a cluster to the version of this program.",
        subcommands: [Plan.self, Apply.self])

    struct Plan: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "plan",
            abstract: "Show the order of the members, their commands, and problems that block the upgrade.",
            discussion: """
                Install the new package on a master first, which restarts nothing, and run this there. It looks at the \
                whole cluster and changes nothing. Exits with 1 while a problem blocks the next step.
                """)
        @Option(help: "A cluster's identity directory. [default: this master's, or the development cluster's]")
        var pkiDir: String?
        @Option(help: "With --pki-dir: the masters, host:port,host:port,...") var server = "127.0.0.1:6443"
        @Option(help: "Where the backups are. [default: /var/backups/tern; .tern/backups of a development cluster]")
        var backups: String?
        @OptionGroup var machine: MachineServices

        func run() async throws {
            let cluster = try findCluster()
            let plan: UpgradePlan = try await plan(for: cluster)
            await cluster.connection.client.shutdown()
            printLine(plan.text)
            if !plan.problems.isEmpty { throw ExitCode(1) }
        }

        func plan(for cluster: Cluster) async throws -> UpgradePlan {
            guard let target = ProgramVersion(ProgramBuild.version) else {
                throw CommandFailure("this program has no version")
            }
            try requireUnexpiredCA(cluster.connection)
            let status = try await cluster.connection.fetchJSON("/tern/status", "its state")
            let masters = try await cluster.connection.masterFacts(identity: cluster.identity)
            let nodes = try await cluster.connection.client.list(.nodes, namespace: nil, ListOptions()).items
            let workers = await Self.workers(
                nodes.filter { !$0.isStockNode }, target: target, cluster.connection.client)
            let leader = status["leader"]?.string
            let members = masters.map { MemberVersion(master: $0, isLeader: $0.name == leader) } + workers
            let now = Timestamp.nowSeconds()
            // Masters of the first release report no log entry format; they write format 1. Only encryption raises the
            // format above 2.
            let format = Int(status["entryVersion"]?.int ?? 1)
            let newestBackupTime = BackupName.newest(Files.names(in: cluster.backups))
            // `formats` is the log entry format in use now, and the newest one that this program would write.
            var plan = UpgradePlan(
                target: target, members: members, home: cluster.home,
                formats: (format, max(format, Int(EntryFormat.compressedValues))),
                backupAge: newestBackupTime.map { now - $0 }, backupCommand: cluster.backupCommand)
            plan.targetBuild = ProgramBuild.current
            plan.diagnose(masters: masters, nodes: nodes, now: now)
            return plan
        }

        /// The maximum number of kubelets that are asked for their commit concurrently.
        private static let concurrentRequestsMax = 16

        /// Returns each node's version and commit. The Node object has only the version, so the commit comes from the
        /// kubelet's metrics; an annotation could be stale after a rollback. Only Ready nodes of the target version are
        /// asked.
        private static func workers(
            _ nodes: [JSON], target: ProgramVersion, _ client: RESTClient
        ) async -> [MemberVersion] {
            var workers = nodes.map { MemberVersion(node: $0) }
            let indicesToQuery = nodes.indices.filter { index in
                let conditions = nodes[index]["status", "conditions"]?.elements ?? []
                let isReady = conditions.contains { $0["type"] == "Ready" && $0["status"] == "True" }
                return isReady && workers[index].version == target
            }
            // Every worker counts as unresponsive until its kubelet has answered.
            for index in workers.indices { workers[index].isSilent = true }
            await withTaskGroup(of: (Int, MemberVersion).self) { group in
                for (startedCount, index) in indicesToQuery.enumerated() {
                    if startedCount >= concurrentRequestsMax, let (finishedIndex, worker) = await group.next() {
                        workers[finishedIndex] = worker
                    }
                    group.addTask { [worker = workers[index]] in (index, await withBuild(worker, client)) }
                }
                for await (finishedIndex, worker) in group { workers[finishedIndex] = worker }
            }
            return workers
        }

        /// Returns the worker with the commit from its kubelet's metrics, or unchanged if the kubelet does not answer.
        private static func withBuild(_ original: MemberVersion, _ client: RESTClient) async -> MemberVersion {
            var worker = original
            do {
                let response = try await client.raw("GET", "/api/v1/nodes/\(worker.name)/proxy/metrics")
                if response.status == 200 {
                    (worker.build, worker.isSilent) = (MetricsText(String(buffer: response.body)).build, false)
                } else {
                    printError(
                        "warning: the commit of worker \(worker.name) is unknown: HTTP status \(response.status)")
                }
            } catch { printError("warning: the commit of worker \(worker.name) is unknown: \(error)") }
            return worker
        }

        struct Cluster {
            /// Whether the members run as systemd services or in the development cluster; it selects the commands.
            var home: UpgradePlan.Home
            /// The directory with the cluster's CAs and keys.
            var identity: String
            var connection: ClusterAccess.Connection
            /// The directory with the backups.
            var backups: String
            var backupCommand: String
        }

        /// Connects to the cluster of `--pki-dir` or of this machine's master, or else to the development cluster.
        func findCluster() throws -> Cluster {
            let master = try machine.settings(.master)
            guard pkiDir == nil, master == nil else {
                let identity = pkiDir ?? "\(machine.dataDir)/pki"
                let host = master?["--advertise-address"] ?? "127.0.0.1"
                let ownServer = "\(host.bracketed):\(master?["--secure-port"] ?? "6443")"
                let folder = backups ?? "/var/backups/tern"
                let connection = try ClusterAccess(identity: identity, servers: [pkiDir == nil ? ownServer : server])
                    .open()
                return Cluster(
                    home: .services, identity: identity, connection: connection, backups: folder,
                    backupCommand: "tern backup \(folder)")
            }
            let layout = try Layout.current()
            try layout.enterNetwork()
            let folder = backups ?? "\(layout.root)/backups"
            return Cluster(
                home: .developmentCluster, identity: layout.pki, connection: try layout.connectToMasters(),
                backups: folder,
                backupCommand: "\(executablePath()) backup \(folder)")
        }

        /// Throws if the cluster's CA has expired, because no request can succeed then.
        private func requireUnexpiredCA(_ connection: ClusterAccess.Connection) throws {
            let expiresAt = Double(try ClientCertificate(pem: connection.authorityPEM).notAfter)
            guard expiresAt < Timestamp.nowSeconds() else { return }
            throw CommandFailure(
                "the cluster's certificate authority ended on \(Timestamp.text(expiresAt)): docs/operate/security.md")
        }
    }
}
