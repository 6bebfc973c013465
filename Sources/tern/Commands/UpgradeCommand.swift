// `tern upgrade plan`: looks at a running cluster and tells how it gets to the version of this program. It changes
// nothing.
import API
import APIClient
import ArgumentParser
import KVCore
import NetPKI
import Operations
import Worker

struct UpgradeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "upgrade", abstract: "Upgrade a cluster to the version of this program.", subcommands: [Plan.self])

    struct Plan: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "plan", abstract: "Show the order of the members, the commands, and what forbids them now.",
            discussion: """
                Install the new package on a master first, which restarts nothing, and run this there. It looks at the \
                whole cluster and changes nothing. Exits with 1 while a problem forbids the next step.
                """)
        @Option(help: "A cluster's identity directory. [default: this master's, or the development cluster's]")
        var pkiDir: String?
        @Option(help: "With --pki-dir: the masters, host:port,host:port,...") var server = "127.0.0.1:6443"
        @Option(help: "Where the backups are. [default: /var/backups/tern; .tern/backups of a development cluster]")
        var backups: String?
        @OptionGroup var machine: MachineServices

        func run() async throws {
            guard let target = ProgramVersion(Version.text) else { throw CommandFailure("this program has no version") }
            let cluster = try home()
            try checkAuthority(cluster.access)
            let status = try await cluster.access.tree("/tern/status", "its state")
            let masters = try await cluster.access.masterFacts(identity: cluster.identity)
            let nodes = try await cluster.access.client.list(.nodes, namespace: nil, ListOptions()).items
            await cluster.access.client.shutdown()
            let leader = status["leader"]?.string
            let members =
                masters.map { MemberVersion(.master, $0.name, $0.host, $0.version, isLeader: $0.name == leader) }
                + nodes.map { MemberVersion(node: $0) }
            let now = Timestamp.nowSeconds()
            // Masters of the first release write format 1 and do not tell it. Only encryption raises it above 2.
            let format = Int(status["entryVersion"]?.int ?? 1)
            let saved = BackupName.newest(Files.names(in: cluster.backups))
            var plan = UpgradePlan(
                target: target, members: members, home: cluster.home,
                formats: (format, max(format, Int(EntryFormat.compressedValues))),
                backupAge: saved.map { now - $0 }, backupCommand: cluster.backupCommand)
            plan.findings = Diagnosis.masters(masters, now: now) + Diagnosis.nodes(nodes)
            say(plan.text)
            if !plan.problems.isEmpty { throw ExitCode(1) }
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
            return Cluster(
                home: .developmentCluster, identity: layout.pki, access: try layout.openMasters(), backups: folder,
                backupCommand:
                    "tern host \(first.name) -- \(executablePath()) backup \(folder) --data-dir \(layout.root) "
                    + "--endpoint https://\(first.address.bracketed):\(layout.etcdPort)")
        }

        /// Without a valid authority no request succeeds.
        private func checkAuthority(_ access: ClusterAccess.Access) throws {
            let end = Double(try ClientCertificate(pem: access.authorityPEM).notAfter)
            guard end < Timestamp.nowSeconds() else { return }
            throw CommandFailure("the cluster's certificate authority ended on \(Timestamp.text(end)): docs/keys.md")
        }
    }
}
