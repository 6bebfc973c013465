// Finds out whether the cluster of a backup still runs, and lets a restored copy take its place once it does not.
import API
import APIClient
import KVCore
import KVEtcd
import KVReplica
import Machine
import Operations
import Program
import Raft

extension OriginalCluster {
    static let takeOverCommand: String = "tern restore --original-is-gone"
    private static let answerSeconds: Int64 = 3

    /// The addresses at which something accepts connections. No certificate is checked, because the original may have
    /// replaced its keys since the backup.
    func answering() async throws -> [String] {
        let targets: [Member] = addresses.compactMap { address in
            EtcdURL("https://\(address)").map { Member(id: PeerID(1), name: address, host: $0.host, port: $0.port) }
        }
        return try await targets.answering(withinSeconds: Self.answerSeconds).map(\.name)
    }

    static func refusal(answering: [String]) -> CommandFailure {
        CommandFailure(
            "nothing was changed: the original cluster answers at \(answering.joined(separator: ", ")). Stop its "
                + "masters (systemctl stop tern-master). If other programs listen there, add --though-others-answer")
    }

    /// Gives the running copy on this machine the original's endpoint and shared address.
    package static func takeOver(_ machine: MachineServices, thoughOthersAnswer: Bool, consent: Consent) async throws {
        try requireRoot("to restore a master")
        guard let master = try machine.master() else {
            throw CommandFailure("this machine has no master: name the backup to restore")
        }
        let target = try ClusterTarget(
            ClusterRequest(.keys, changes: true, machine: MachineServices(configDir: machine.configDir)))
        let store = try await target.store()
        guard let original = try await store.read(key).value.map({ OriginalCluster($0) }) else {
            return printLine("This cluster is no copy, so nothing was changed.")
        }
        let answering: [String] = try await original.answering()
        guard answering.isEmpty || thoughOthersAnswer else { throw refusal(answering: answering) }
        try consent.obtain("This copy takes its original's endpoint and virtual IP, and calls its webhooks.")
        // This comes first, because a webhook may have to admit the new names.
        try await store.write(noWebhooksKey, .none)
        let connection = try await target.connect()
        let own: ControlPlaneNames = try await connection.controlPlaneNames()
        let names: ControlPlaneNames = try original.inheritedNames(own, port: master.port)
        if names != own { try await connection.saveControlPlaneNames(names) }
        await connection.client.shutdown()
        try await store.write(key, .none)
        printLine("This cluster has taken the original's place. 'tern init' prints the commands for other machines.")
        printLine(MasterAddressChange.workerUpdateInstructions("\(master.address):\(master.port)"))
        if !original.offsiteFolder.isEmpty { printLine("To go on with its offsite backups: tern offsite resume") }
        if try await store.read(NoticeSettings.Slot.current.rawValue).value != nil {
            printLine("To go on with its messages about the health status: tern notify resume")
        }
    }
}

extension OffsiteBackups {
    /// Throws if this cluster is a copy, and `folder` is that of its original, which still answers.
    func requireNoOriginal(using folder: String) async throws {
        guard let original = try await store.read(OriginalCluster.key).value.map({ OriginalCluster($0) }),
            OffsiteRemote.path("", in: original.offsiteFolder) == OffsiteRemote.path("", in: folder),
            let address = try await original.answering().first
        else { return }
        throw CommandFailure(
            "this cluster is a copy, and \(folder) belongs to its original, which answers at \(address). If that is "
                + "another program: \(OriginalCluster.takeOverCommand) --though-others-answer")
    }
}
