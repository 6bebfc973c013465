// Rotates the cluster's CAs and its service-account key without downtime, in three steps. First the new
// key is trusted everywhere, then it signs, and finally the old key is no longer trusted. `replace` does the first two
// steps and lists the credentials that the third will invalidate. `finish` does the third.
import API
import DevCluster
import Health
import Identity
import Machine
import NetPKI
import Operations
import Program
import System
import Turns

package struct ClusterKeys {
    private let target: ClusterTarget

    package init(_ target: ClusterTarget) { self.target = target }

    /// The progress of each key's replacement, and the remaining steps.
    package func status() async throws -> CommandReport {
        let rollout = try await KeyRollout(target)
        // For each key, the facts are the fingerprints of the signing and the trusted keys. Those in this machine's
        // files are the state that all masters and nodes must adopt.
        let files = try KeyFiles(directory: rollout.directory), facts = try files.facts()
        var keysByMaster: [String: [ClusterKey: KeyFacts]] = [:]
        for master in try await rollout.masters() {
            do { keysByMaster[master.name] = try await rollout.keys(of: master).keys } catch {
                printError("\(master.name): \(error)")
            }
        }
        var (rows, notes, entries): ([[String]], [String], [JSON]) = ([], [], [])
        for key in ClusterKey.allCases {
            guard let wanted = facts[key] else { continue }
            let plan = KeyPlan(key, wanted: wanted), isReplaceable = try files.isReplaceable(key)
            let stage = isReplaceable ? stage(wanted) : "one key, which another authority signed"
            rows.append([key.rawValue, String(wanted.signer.prefix(12)), stage])
            entries.append([
                "name": .string(key.rawValue), "signer": .string(wanted.signer),
                "trusted": JSON(strings: wanted.trusted),
                "stage": .string("\(wanted.stage)"), "isReplaceable": .bool(isReplaceable)
            ])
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
        return CommandReport(
            lines: TextTable(["KEY", "SIGNS", "STAGE"], rows).lines + (notes.isEmpty ? [] : [""] + notes),
            ["keys": .array(entries), "notes": JSON(strings: notes)])
    }

    private func stage(_ facts: KeyFacts) -> String {
        switch facts.stage {
        case .settled: "one key"
        case .prepared: "1 of 3: a new key is trusted"
        case .signing: "2 of 3: the new key signs, \(facts.trusted.count - 1) more trusted"
        }
    }

    /// Makes a new key, brings it to every machine, and signs with it. Nodes get `seconds` for each step.
    package func replace(_ key: ClusterKey, seconds: Int) async throws {
        let rollout = try await KeyRollout(target)
        try await rollout.requireFollowers(of: key)
        try await holdTurn(rollout, step: "replace", key) { try await replace(key, seconds: seconds, rollout, $0) }
    }

    private func holdTurn(
        _ keys: KeyRollout, step: String, _ key: ClusterKey, _ body: (Rollout) async throws -> Void
    ) async throws {
        try await keys.requireNoUpgrade()
        try await keys.machines.holdTurn(
            .keys, reason: "tern keys \(step) \(key.rawValue)", record: ["step": step, "key": key.rawValue], body)
    }

    private func replace(_ key: ClusterKey, seconds: Int, _ rollout: KeyRollout, _ turn: Rollout) async throws {
        // Each pass brings masters and nodes up to date with the key files, and then advances the files one stage.
        // The rollout prints each updated master below the heading of the stage.
        while true {
            var files = try Self.files(rollout.directory, key)
            let plan = KeyPlan(key, wanted: try files.facts(key))
            try await rollout.updateMasters(plan, turn)
            try await rollout.waitForNodes(plan, seconds: seconds)
            // The stages: `settled` has one key; in `prepared` a new key is trusted too; in `signing` it signs.
            switch plan.wanted.stage {
            case .settled:
                printLine("1 of 3: a new key is trusted by")
                try files.prepare(key)
            case .prepared:
                printLine("2 of 3: the new key signs on")
                try files.use(key)
            case .signing:
                if key == .cluster { try renewKubeconfigs() }

                return printLine(
                    (["", "The new key signs. Left to do:"] + plan.remainingSteps).joined(separator: "\n"))
            }
            try files.write(rollout.directory)
        }
    }

    /// Stops trusting the old key.
    package func finish(_ key: ClusterKey, seconds: Int, consent: Consent) async throws {
        let rollout = try await KeyRollout(target)
        var files = try Self.files(rollout.directory, key)
        let plan = KeyPlan(key, wanted: try files.facts(key))
        guard plan.wanted.stage != .prepared else {
            throw CommandFailure("the new key does not sign yet: 'tern keys replace \(key.rawValue)' first")
        }
        try consent.obtain(
            "The masters restart one after the other, and then refuse everything that the old \(key.rawValue) key has signed."
        )
        try await holdTurn(rollout, step: "finish", key) { turn in
            guard try Self.files(rollout.directory, key) == files else {
                throw CommandFailure("nothing was done, because the keys have changed since the question")
            }
            try await rollout.updateMasters(plan, turn)
            try await rollout.waitForNodes(plan, seconds: seconds)
            if plan.wanted.stage == .signing {
                printLine("3 of 3: only the new key is trusted by")
                try files.removeOtherKeys(key)
                try files.write(rollout.directory)
                try await rollout.updateMasters(KeyPlan(key, wanted: try files.facts(key)), turn)
            }
        }
        if key == .cluster { try renewKubeconfigs() }

        let outcome = plan.wanted.stage == .signing ? "is replaced" : "is the only one that is trusted"
        printLine("The \(key.rawValue) key \(outcome).")
        printLine("Every backup so far would bring the old key back. Make a new one now, on a master:")
        printLine("  tern backup \(target.backupDirectory)")
        printLine("If backups go offsite, also run 'tern offsite run'.")
    }

    /// Gives the CAs that have expired ten more years. It needs no running master.
    package func extend() throws {
        let directory = try target.identity()
        var files = try KeyFiles(directory: directory)
        let names = try files.extendExpired()
        guard !names.isEmpty else {
            return printLine("No CA in \(directory) has expired; until then, 'tern keys replace' renews one.")
        }
        try files.write(directory)
        try renewKubeconfigs()
        printLine("Extended in \(directory): \(names.joined(separator: ", "))")
        printLine("Copy these files to the other masters, and restart all masters. Workers follow by themselves.")
    }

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

    /// Reissues the administrators' files of this place, which the cluster's CA signs.
    private func renewKubeconfigs() throws {
        if let layout = target.layout { return try Cluster(layout: layout).renewClientFiles() }
        guard let master = target.master else { return }
        let kubeconfig = "\(target.machine.configDir)/kubeconfig"
        let server =
            Files.exists(kubeconfig) ? try SavedText.read(kubeconfig).firstMatch(of: #/server: (\S+)/#)?.1 : nil
        try target.machine.writeKubeconfig(server: master.server, overwrite: true)
        if let server { try target.machine.redirectKubeconfig(to: String(server)) }
    }
}
