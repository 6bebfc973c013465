// Handles a change of a master's IP address: updates its member address and its kubeconfig, and informs the workers.
// The store keeps its data and its member ID. It is idempotent.
import API
import Glibc
import Identity
import KVReplica
import NetBalancer
import Network
import Operations
import Protobuf
import Raft
import System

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
        let endpoint: EndpointArguments = EndpointArguments(
            master: "https://\(ownMember.host.bracketed):\(storePort)", identity: identity)
        var response: ProtobufReader
        do { response = ProtobufReader(try await endpoint.call("Maintenance/Status", [])) } catch is CommandFailure {
            return
        }
        // A StatusResponse has the header in field 1, whose field 2 is the member's ID.
        while try response.next() {
            guard response.field == 1 else { continue }
            var header: ProtobufReader = try response.message()
            while try header.next() {
                guard header.field == 2, try header.uint64() == ownMember.id.rawValue else { continue }
                throw CommandFailure(
                    "nothing was changed: the master \(ownMember.name) runs at \(ownMember.host), so this machine is "
                        + "its clone. Stop the master here: systemctl disable --now tern-master")
            }
        }
    }

    /// Updates this master's peer address in the member list. Tries the other masters first, because this master has no
    /// majority until they know its new address.
    func run() async throws {
        var request = ProtobufWriter()
        request.uint64(1, ownMember.id.rawValue)  // MemberUpdateRequest.ID
        request.strings(2, ["https://\(address.bracketed):\(ownMember.port)"])  // MemberUpdateRequest.peerURLs
        let deadline = monotonicMilliseconds() + Self.timeoutSeconds * 1000
        var lastError = ""
        repeat {
            for host in others.map(\.host) + [address] {
                let endpoint = EndpointArguments(
                    master: "https://\(host.bracketed):\(storePort)", identity: identity)
                do {
                    _ = try await endpoint.call("Cluster/MemberUpdate", request.bytes)
                    return printLine("The master \(ownMember.name) is at \(address) now. It was at \(ownMember.host).")
                } catch let error as CommandFailure { lastError = "\(host): \(error)" }
            }
            try await Task.sleep(for: .seconds(1))
        } while monotonicMilliseconds() < deadline
        throw CommandFailure("the cluster does not take the new address \(address): \(lastError)")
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

extension InitialMember {
    /// The host of a master's own entry in its `--initial-cluster`.
    static func host(of settings: ServiceFlags) -> String? {
        parse(settings["--initial-cluster"] ?? "")?.first { $0.name == settings["--name"] }?.host
    }
}

extension MachineAddress {
    /// Whether this machine has the address. A host name counts as local.
    static func isLocal(_ address: String) throws -> Bool {
        guard let address = IPAddress(address) else { return true }
        return try address.isLoopback || LocalAddresses.all().contains(address)
    }

    /// Describes the problem if this machine no longer has its master's address. Returns nil if the machine has the
    /// address, or if the address is a host name. Behind NAT the mismatch is harmless, as long as the master is
    /// reachable at that address.
    static func problem(ofMaster address: String) throws -> (trouble: String, remedy: String)? {
        guard let parsed = IPAddress(address), try !isLocal(address) else { return nil }
        let newAddress: String
        do { newAddress = try resolve(nil, family: parsed.family) } catch is CommandFailure { newAddress = "NEW" }
        return (
            "this machine has no address \(address), by which the others know its master",
            "if the address has changed: tern init --advertise-address \(newAddress)"
        )
    }
}

extension ServiceFlags {
    /// Sets a master's address. A master that listened only on its former address listens on the new one.
    mutating func moveMaster(to address: String) {
        if let former = self["--advertise-address"], self["--bind-address"] == former {
            self["--bind-address"] = address
        }
        self["--advertise-address"] = address
    }
}
