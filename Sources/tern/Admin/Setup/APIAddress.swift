// Checks whether the network lets the masters share an address: before it is set, and from each further machine.
import API
import APIClient
import Health
import KernelNetwork
import Machine
import Operations
import Program

enum APIAddress {
    /// Throws unless the address is free and in a network of this machine.
    static func requireUsable(_ address: IPAddress) throws {
        guard MachineServices.hasSystemd else {
            throw CommandFailure("--api-address needs systemd; without it, use --control-plane-endpoint")
        }
        let problem: String
        do {
            guard let user = try SharedAddress(address, now: 0).findUser() else { return }
            problem = "\(user) answers for \(address) already: another machine, or a router that answers for all"
        } catch let error as SharedAddress.Problem { problem = error.description }
        throw CommandFailure(
            "\(problem)\nChoose a free address of the masters' network; \(Diagnosis.addressAlternative)")
    }

    /// The URL for a kubeconfig, if the shared address leads from here to a master of this cluster within `seconds`.
    static func server(_ names: ControlPlaneNames, port: String, identity: String, seconds: Int) async throws -> String?
    {
        guard let address = names.sharedAddress else { return nil }
        let server: String = "\(address.description.bracketed):\(port)"
        let connection: ClusterConnection = try ClusterConnection(identity: identity, servers: [server])
        let answers: Bool = try await connection.waitUntilReady(seconds: seconds)
        await connection.client.shutdown()
        if answers { return "https://\(server)" }
        printError(
            "warning: no master answers at \(server). See journalctl -u tern-address on a master; "
                + Diagnosis.addressAlternative)
        return nil
    }

    /// Names the master that holds the shared address. If none or several do, the verdict says so.
    static func findings(_ survey: MasterSurvey) async -> [Finding] {
        let holders: [MasterEvidence] = survey.masters.filter { $0.report?.sharedAddress?.isHeld == true }
        guard holders.count == 1, let address = holders[0].report?.sharedAddress?.address else { return [] }
        let subject: String = "API address \(address) at \(holders[0].name)"
        guard await !PortProbe.isReachable(address, holders[0].apiPort) else { return [Finding(subject)] }
        return [Finding(subject, "this machine does not reach it", remedy: Diagnosis.addressAlternative)]
    }
}
