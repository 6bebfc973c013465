// Handles a change of a master's IP address: updates its member address and its kubeconfig, and informs the workers.
// The store keeps its data and its member ID. It is idempotent.
import API
import Glibc
import Identity
import KVReplica
import Machine
import NetBalancer
import Operations
import Polling
import Program
import Raft

struct MasterAddressChange {
    private static let timeoutSeconds = 60
    /// This master as the cluster knows it, with the old address.
    private let ownMember: PeerAddress
    private let others: [PeerAddress]
    /// The new address.
    private let address: String
    /// The directory with the cluster's CAs and keys.
    private let identity: String
    private let storePort: Int

    /// Returns nil if the cluster already knows this master by its configured address, or does not know it yet. Masters
    /// with a separate peer network (`--initial-cluster`) keep their peer address.
    init?(_ settings: ServiceFlags, identity: String) throws {
        // The member list that the master keeps in a file in its identity directory.
        let members = try ClusterRecord(identity)?.members ?? []
        guard let name = settings["--name"], let address = settings["--advertise-address"],
            let ownMember = members.first(where: { $0.name == name }), ownMember.host != address,
            (InitialMember.host(of: settings) ?? address) == address
        else { return nil }
        self.ownMember = ownMember
        self.address = address
        self.identity = identity
        storePort = InstalledMaster.storePort(settings)
        others = members.filter { $0.id != ownMember.id }
    }

    /// Throws if this member still answers at its old address, on another machine. This machine is then its clone.
    func requireNoOriginal() async throws {
        guard try !MachineAddress.isLocal(ownMember.host) else { return }
        let store = try StoreClient(url: "https://\(ownMember.host.bracketed):\(storePort)", identity: identity)
        do { guard try await store.memberID() == ownMember.id.rawValue else { return } } catch is StoreClient.Failure {
            return
        }
        throw CommandFailure(
            "nothing was changed: the master \(ownMember.name) runs at \(ownMember.host), so this machine is "
                + "its clone. Stop the master here: systemctl disable --now tern-master")
    }

    /// Updates this master's peer address in the member list. Tries the other masters first, because this master has no
    /// majority until they know its new address.
    func run() async throws {
        let wait = Wait(seconds: Self.timeoutSeconds, every: .seconds(1)).showing("the cluster takes the new address")
        let url: String = "https://\(address.bracketed):\(ownMember.port)"
        do {
            try await wait.insist(while: { $0 is CommandFailure }) {
                try await StoreClient.withAnyMaster(
                    others.map(\.host) + [address], port: "\(storePort)", identity: identity,
                    to: "take the new address \(address)"
                ) { try await $0.moveMember(ownMember.id.rawValue, to: url) }
            }
        } catch let failure as CommandFailure where !others.isEmpty {
            throw CommandFailure(
                "\(failure)\nA quorum of the masters must reach each other. If most of their addresses have changed, "
                    + "recover from one master: docs/operate/machines.md")
        }
        printLine("The master \(ownMember.name) is at \(address) now. It was at \(ownMember.host).")
    }

    /// Updates the settings of the worker on this machine, which still have the old address.
    func updateWorkerSettings(_ machine: MachineServices) throws {
        guard var settings = try machine.settings(.worker) else { return }
        let original = settings
        let nodeIPs = (settings["--node-ip"] ?? "").split(separator: ",").map(String.init)
        if nodeIPs.contains(ownMember.host) {
            settings["--node-ip"] = nodeIPs.map { $0 == ownMember.host ? address : $0 }.joined(separator: ",")
        }
        let masters = (settings["--masters"] ?? "").split(separator: ",").map(String.init)
        let updatedMasters = masters.map { text in
            guard let master = Backend(text), master.host == ownMember.host else { return text }
            return "\(address.bracketed):\(master.port)"
        }
        if updatedMasters != masters { settings["--masters"] = updatedMasters.joined(separator: ",") }
        guard settings != original else { return }
        try machine.write(settings)
        if try !machine.restart(.worker) {
            printLine("Start this machine's worker again, too, as root:\n  \(machine.manualStartCommand(.worker))")
        }
    }

    /// Prints how to update the workers if this is the only master. Otherwise they learn the address from the other
    /// masters.
    func printWorkerUpdate(_ server: String) {
        if others.isEmpty { printLine(Self.workerUpdateInstructions(server)) }
    }

    /// Instructions for pointing workers at the moved master, whose `host:port` is `server`.
    static func workerUpdateInstructions(_ server: String) -> String {
        """
        Workers that joined before look for the masters at the old address. Run as root on each:
          sed -i 's/--masters [^ "]*/--masters \(server)/' \(MachineServices.defaultSettingsDirectory)/worker.env
          systemctl restart tern-worker
        """
    }
}
