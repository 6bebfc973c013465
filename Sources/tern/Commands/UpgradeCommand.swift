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
import Worker

struct UpgradeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "upgrade", abstract: "Upgrade a cluster to the version of this program.", subcommands: [Plan.self])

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
            guard let target = ProgramVersion(ProgramBuild.version) else {
                throw CommandFailure("this program has no version")
            }
            let cluster = try home()
            try checkAuthority(cluster.access)
            let status = try await cluster.access.tree("/tern/status", "its state")
            let masters = try await cluster.access.masterFacts(identity: cluster.identity)
            let nodes = try await cluster.access.client.list(.nodes, namespace: nil, ListOptions()).items
            let workers = await Self.workers(nodes, target: target, cluster.access.client)
            await cluster.access.client.shutdown()
            let leader = status["leader"]?.string
            let members =
                masters.map {
                    MemberVersion(
                        .master, $0.name, $0.host, $0.version, build: $0.metrics?.build, isLeader: $0.name == leader)
                } + workers
            let now = Timestamp.nowSeconds()
            // Masters of the first release report no log entry format; they write format 1. Only encryption raises the
            // format above 2.
            let format = Int(status["entryVersion"]?.int ?? 1)
            let saved = BackupName.newest(Files.names(in: cluster.backups))
            var plan = UpgradePlan(
                target: target, members: members, home: cluster.home,
                formats: (format, max(format, Int(EntryFormat.compressedValues))),
                backupAge: saved.map { now - $0 }, backupCommand: cluster.backupCommand)
            plan.targetBuild = ProgramBuild.current
            plan.diagnose(masters: masters, nodes: nodes, now: now)
            say(plan.text)
            if !plan.problems.isEmpty { throw ExitCode(1) }
        }

        /// The maximum number of kubelets that are asked for their commit concurrently.
        private static let requestsMax = 16

        /// Returns each node's version and commit. The Node object has only the version, so the commit comes from the
        /// kubelet's metrics; an annotation could be stale after a rollback. Only Ready nodes of the target version are
        /// asked.
        private static func workers(
            _ nodes: [JSON], target: ProgramVersion, _ client: RESTClient
        ) async -> [MemberVersion] {
            var workers = nodes.map { MemberVersion(node: $0) }
            let asked = nodes.indices.filter { index in
                let conditions = nodes[index]["status", "conditions"]?.elements ?? []
                let isReady = conditions.contains { $0["type"] == "Ready" && $0["status"] == "True" }
                return isReady && workers[index].version == target
            }
            for index in workers.indices { workers[index].isSilent = true }
            await withTaskGroup(of: (Int, MemberVersion).self) { group in
                for (started, index) in asked.enumerated() {
                    if started >= requestsMax, let (done, worker) = await group.next() { workers[done] = worker }
                    group.addTask { [worker = workers[index]] in (index, await withBuild(worker, client)) }
                }
                for await (done, worker) in group { workers[done] = worker }
            }
            return workers
        }

        private static func withBuild(_ silent: MemberVersion, _ client: RESTClient) async -> MemberVersion {
            var worker = silent
            do {
                let answer = try await client.raw("GET", "/api/v1/nodes/\(worker.name)/proxy/metrics")
                if answer.status == 200 {
                    (worker.build, worker.isSilent) = (MetricsText(String(buffer: answer.body)).build, false)
                } else {
                    complain("warning: the commit of worker \(worker.name) is unknown: HTTP status \(answer.status)")
                }
            } catch { complain("warning: the commit of worker \(worker.name) is unknown: \(error)") }
            return worker
        }

        private struct Cluster {
            var home: UpgradePlan.Home
            var identity: String
            var access: ClusterAccess.Access
            var backups: String
            var backupCommand: String
        }

        private func home() throws -> Cluster {
            let master = try machine.settings(.master)
            guard pkiDir == nil, master == nil else {
                let identity = pkiDir ?? "\(machine.dataDir)/pki"
                let own =
                    "\((master?["--advertise-address"] ?? "127.0.0.1").bracketed):\(master?["--secure-port"] ?? "6443")"
                let folder = backups ?? "/var/backups/tern"
                let access = try ClusterAccess(identity: identity, servers: [pkiDir == nil ? own : server]).open()
                return Cluster(
                    home: .services, identity: identity, access: access, backups: folder,
                    backupCommand: "tern backup \(folder)")
            }
            try requireRoot("to read the cluster's identity")
            let layout = try Layout.current()
            try layout.enterNetwork()
            let folder = backups ?? "\(layout.root)/backups"
            let first = layout.masters[0]
            // A host's writes outside the cluster's directory stay in its overlay file system. So for another backup
            // folder, the command enters only the host's network namespace.
            let entry =
                backups == nil
                ? "tern host \(first.name)" : "nsenter --net=\(layout.namespacePath(layout.namespace(first)))"
            return Cluster(
                home: .developmentCluster, identity: layout.pki, access: try layout.openMasters(), backups: folder,
                backupCommand:
                    "\(entry) -- \(executablePath()) backup \(folder) --data-dir \(layout.root) "
                    + "--endpoint https://\(first.address.bracketed):\(layout.etcdPort)")
        }

        /// Throws if the cluster's CA has expired, because no request can succeed then.
        private func checkAuthority(_ access: ClusterAccess.Access) throws {
            let end = Double(try ClientCertificate(pem: access.authorityPEM).notAfter)
            guard end < Timestamp.nowSeconds() else { return }
            throw CommandFailure("the cluster's certificate authority ended on \(Timestamp.text(end)): docs/keys.md")
        }
    }
}
