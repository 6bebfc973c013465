// `tern keys`: rotates the cluster's CAs and its service-account key without downtime, in three steps. First the new
// key is trusted everywhere, then it signs, and finally the old key is no longer trusted. `replace` does the first two
// steps and lists the credentials that the third will invalidate. `finish` does the third.
import API
import ArgumentParser
import Identity
import NetPKI
import Operations

extension ClusterKey: ExpressibleByArgument {}

struct KeysCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "keys", abstract: "Replace the cluster's CAs and keys without downtime.",
        discussion: """
            Run it on a master. 'replace' brings a new key to every master, one after the other, and to every node; \
            'finish' stops trusting the old one. Each may be interrupted and repeated.

            cluster           the CA of the API, of nodes and of kubeconfigs
            store             the CA of the replicated store
            front-proxy       the CA that aggregated API servers use to authenticate the masters
            service-accounts  the key that signs service-account tokens
            """,
        subcommands: [Status.self, Replace.self, Finish.self, Extend.self], defaultSubcommand: Status.self)

    /// Reads the key files of the directory. Throws if `key` is a CA that an external CA signed, since only self-signed
    /// CAs can be replaced.
    private static func files(_ directory: String, _ key: ClusterKey) throws -> KeyFiles {
        let files = try KeyFiles(directory: directory)
        guard try files.isReplaceable(key) else {
            throw CommandFailure(
                "another authority signed \(directory)/\(key.file).crt: 'tern keys' replaces only self-signed ones")
        }
        return files
    }

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status", abstract: "Show the progress of each key's replacement, and the remaining steps.")
        @OptionGroup var cluster: ClusterAccess

        func run() async throws {
            let rollout = try KeyRollout(cluster)
            // For each key, the facts are the fingerprints of the signing and the trusted keys. Those in this machine's
            // files are the state that all masters and nodes must adopt.
            let files = try KeyFiles(directory: rollout.directory), facts = try files.facts()
            var keysByMaster: [String: [ClusterKey: KeyFacts]] = [:]
            for master in try await rollout.masters() {
                do { keysByMaster[master.name] = try await rollout.keys(of: master).keys } catch {
                    printError("\(master.name): \(error)")
                }
            }
            printLine("KEY               SIGNS         STAGE")
            var notes: [String] = []
            for key in ClusterKey.allCases {
                guard let wanted = facts[key] else { continue }
                let plan = KeyPlan(key, wanted: wanted), isReplaceable = try files.isReplaceable(key)
                let stage = isReplaceable ? stage(wanted) : "one key, which another authority signed"
                printLine("\(pad(key.rawValue, 18))\(pad(String(wanted.signer.prefix(12)), 14))\(stage)")
                for (name, keys) in keysByMaster.sorted(by: { $0.key < $1.key }) {
                    guard let masterKey = keys[key], !plan.isUsed(by: masterKey) else { continue }
                    notes.append("\(key.rawValue): \(plan.remedy(for: name, masterKey))")
                }
                if wanted.stage == .prepared {
                    notes.append("\(key.rawValue): go on with 'tern keys replace \(key.rawValue)'")
                }
                guard isReplaceable, wanted.stage != .settled else { continue }
                notes += try await rollout.problems(plan).map { "\(key.rawValue): node \($0.node): \($0.reason)" }
                notes += plan.remainingSteps
            }
            await rollout.close()
            if !notes.isEmpty { printLine("\n" + notes.joined(separator: "\n")) }
        }

        private func stage(_ facts: KeyFacts) -> String {
            switch facts.stage {
            case .settled: "one key"
            case .prepared: "1 of 3: a new key is trusted"
            case .signing: "2 of 3: the new key signs, \(facts.trusted.count - 1) more trusted"
            }
        }

        private func pad(_ text: String, _ width: Int) -> String {
            text + String(repeating: " ", count: max(1, width - text.count))
        }
    }

    struct Replace: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "replace", abstract: "Make a new key, distribute it to every machine, and sign with it.")
        @Argument(help: "cluster, store, front-proxy or service-accounts.") var key: ClusterKey
        @OptionGroup var cluster: ClusterAccess
        @Option(help: "How long to wait for nodes after each step: 10m, or seconds.")
        var timeout = DurationArgument(seconds: 600)

        func run() async throws {
            let rollout = try KeyRollout(cluster)
            try await rollout.requireFollowers(of: key)
            // Each pass brings masters and nodes up to date with the key files, and then advances the files one stage.
            // The rollout prints each updated master below the heading of the stage.
            while true {
                var files = try KeysCommand.files(rollout.directory, key)
                let plan = KeyPlan(key, wanted: try files.facts(key))
                try await rollout.updateMasters(plan)
                try await rollout.waitForNodes(plan, seconds: timeout.seconds)
                // The stages: `settled` has one key; in `prepared` a new key is trusted too; in `signing` it signs.
                switch plan.wanted.stage {
                case .settled:
                    printLine("1 of 3: a new key is trusted by")
                    try files.prepare(key)
                case .prepared:
                    printLine("2 of 3: the new key signs on")
                    try files.use(key)
                case .signing:
                    try rollout.renewKubeconfigs(key)
                    await rollout.close()
                    return printLine(
                        (["", "The new key signs. Left to do:"] + plan.remainingSteps).joined(separator: "\n"))
                }
                try files.write(rollout.directory)
            }
        }
    }

    struct Finish: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "finish", abstract: "Stop trusting the old key and everything that it signed.")
        @Argument(help: "cluster, store, front-proxy or service-accounts.") var key: ClusterKey
        @OptionGroup var cluster: ClusterAccess
        @Option(help: "How long to wait for nodes: 10m, or seconds.")
        var timeout = DurationArgument(seconds: 600)

        func run() async throws {
            let rollout = try KeyRollout(cluster)
            var files = try KeysCommand.files(rollout.directory, key)
            let plan = KeyPlan(key, wanted: try files.facts(key))
            guard plan.wanted.stage != .prepared else {
                throw CommandFailure("the new key does not sign yet: 'tern keys replace \(key.rawValue)' first")
            }
            try await rollout.updateMasters(plan)
            try await rollout.waitForNodes(plan, seconds: timeout.seconds)
            if plan.wanted.stage == .signing {
                printLine("3 of 3: only the new key is trusted by")
                try files.removeOtherKeys(key)
                try files.write(rollout.directory)
                try await rollout.updateMasters(KeyPlan(key, wanted: try files.facts(key)))
            }
            try rollout.renewKubeconfigs(key)
            await rollout.close()
            printLine("The \(key.rawValue) key is replaced.")
            printLine("Every backup so far would bring the old key back. Make a new one now, on a master:")
            printLine("  tern backup \(MachineHealth.backupDirectory)")
            printLine("If backups go offsite, also run 'tern offsite run'.")
        }
    }

    struct Extend: ParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "extend", abstract: "Give CAs that have expired ten more years. Needs no running master.")

        @Option(help: "The directory with the cluster's certificates and keys. [default: this master's]")
        var pkiDir: String?

        func run() throws {
            let directory: String = try pkiDir ?? ClusterAccess.parse([]).identityDirectory
            var files: KeyFiles = try KeyFiles(directory: directory)
            let names: [String] = try files.extendExpired()
            guard !names.isEmpty else {
                throw CommandFailure("no CA in \(directory) has expired; until then, 'tern keys replace' renews one")
            }
            try files.write(directory)
            if pkiDir == nil { try Administrator.renewKubeconfigs(directory) }
            printLine("Extended in \(directory): \(names.joined(separator: ", "))")
            printLine("Copy these files to the other masters, and restart all masters. Workers follow by themselves.")
        }
    }
}
