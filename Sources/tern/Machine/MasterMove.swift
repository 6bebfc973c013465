// Handles a change of a master's IP address: updates its member address and its kubeconfig, and informs the workers.
// The store keeps its data and its member ID. It is idempotent.
import API
import Glibc
import KVReplica
import Master
import NetBalancer
import Network
import Operations
import Protobuf
import Raft
import Worker

struct MasterMove {
    private static let secondsMax = 60
    private let me: PeerAddress
    private let others: [PeerAddress]
    private let address: String
    private let identity: String

    /// Returns nil if the cluster already knows this master by its configured address, or does not know it yet. Masters
    /// with a separate peer network (`--initial-cluster`) keep their peer address.
    init?(_ settings: ServiceFlags, identity: String) throws {
        let members = try ClusterRecord(identity)?.members ?? []
        guard let name = settings["--name"], let address = settings["--advertise-address"],
            let me = members.first(where: { $0.name == name }), me.host != address,
            InitialMember.host(of: settings) ?? address == address
        else { return nil }
        self.me = me
        self.address = address
        self.identity = identity
        others = members.filter { $0.id != me.id }
    }

    /// Updates this master's peer address in the member list. Tries the other masters first, because this master has no
    /// majority until they know its new address.
    func run() async throws {
        var request = ProtobufWriter()
        request.uint64(1, me.id.rawValue)
        request.strings(2, ["https://\(address.bracketed):\(me.port)"])
        let deadline = monotonicMilliseconds() + Self.secondsMax * 1000
        var last = ""
        repeat {
            for host in others.map(\.host) + [address] {
                let endpoint = EndpointArguments(
                    master: "https://\(host.bracketed):\(InstalledMaster.storePort)", identity: identity)
                do {
                    _ = try await endpoint.ask("Cluster/MemberUpdate", request.bytes)
                    return say("The master \(me.name) is at \(address) now. It was at \(me.host).")
                } catch let error as CommandFailure { last = "\(host): \(error)" }
            }
            try await Task.sleep(for: .seconds(1))
        } while monotonicMilliseconds() < deadline
        throw CommandFailure("the cluster does not take the new address \(address): \(last)")
    }

    /// Updates the settings of the worker on this machine, which still have the old address.
    func takeWorker(_ machine: MachineServices) throws {
        guard var settings = try machine.settings(.worker) else { return }
        let present = settings
        let own = (settings["--node-ip"] ?? "").split(separator: ",").map(String.init)
        if own.contains(me.host) {
            settings["--node-ip"] = own.map { $0 == me.host ? address : $0 }.joined(separator: ",")
        }
        let masters = (settings["--masters"] ?? "").split(separator: ",").map(String.init)
        let moved = masters.map { text in
            guard let master = Backend(text), master.host == me.host else { return text }
            return "\(address.bracketed):\(master.port)"
        }
        if moved != masters { settings["--masters"] = moved.joined(separator: ",") }
        guard settings != present else { return }
        try machine.write(settings)
        if try !machine.run(.worker) {
            say("Start this machine's worker again, too, as root:\n  \(machine.command(.worker))")
        }
    }

    /// Prints how to update the workers if this is the only master. Otherwise they learn the address from the other
    /// masters.
    func printWorkerUpdate(_ server: String) {
        if others.isEmpty { say(Self.hint(server)) }
    }

    /// Instructions for pointing workers at the moved master, whose `host:port` is `server`.
    static func hint(_ server: String) -> String {
        """
        Workers that joined before look for the masters at the old address. Run as root on each:
          sed -i 's/--masters [^ "]*/--masters \(server)/' \(MachineServices.usualSettingsDirectory)/worker.env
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
    static func isHere(_ address: String) throws -> Bool {
        guard let address = IPAddress(address) else { return true }
        return try address.isLoopback || LocalAddresses.all().contains(address)
    }

    /// Describes the problem if this machine no longer has its master's address. Returns nil if the machine has the
    /// address, or if the address is a host name. Behind NAT the mismatch is harmless, as long as the master is
    /// reachable at that address.
    static func problem(ofMaster address: String) throws -> (trouble: String, remedy: String)? {
        guard let known = IPAddress(address), try !isHere(address) else { return nil }
        let present: String
        do { present = try resolve(nil, family: known.family) } catch is CommandFailure { present = "NEW" }
        return (
            "this machine has no address \(address), by which the others know its master",
            "if the address has changed: tern init --advertise-address \(present)"
        )
    }
}
