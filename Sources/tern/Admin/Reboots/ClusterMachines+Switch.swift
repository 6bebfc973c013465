// The machines of a cluster as a reboot and a power-off see them: a master and a node at one address are one machine.
import API
import Health
import Machine
import Operations
import Polling
import Program
import Turns

/// A machine with a master, a worker of Tern, or both.
struct WholeMachine {
    let names: MachineNames
    /// The service that takes the order to reboot: the master, if there is one.
    let member: MemberVersion
    let worker: MemberVersion?

    var name: String { names.name }
    var services: [MemberVersion] { member.role == .master ? [member] + (worker.map { [$0] } ?? []) : [member] }

    func isNamed(_ name: String) -> Bool { [names.node, names.master?.lowercased()].contains(name.lowercased()) }

    /// Each member belongs to one of the result. `nodes` include those of stock kubelets.
    static func all(_ members: [MemberVersion], nodes: [JSON]) -> [WholeMachine] {
        let (masters, workers) = (members.filter { $0.role == .master }, members.filter { $0.role == .worker })
        let withMaster: [WholeMachine] = masters.compactMap { master in
            MachineNames(master.name, masters: [master.name: master.host], nodes: nodes).map { names in
                WholeMachine(names: names, member: master, worker: workers.first { $0.name == names.node })
            }
        }
        let others: [MemberVersion] = workers.filter { worker in !withMaster.contains { $0.names.node == worker.name } }
        return withMaster + others.map { WholeMachine(names: MachineNames(node: $0.name), member: $0, worker: $0) }
    }
}

extension ClusterMachines {
    /// The machine has given the order up, so it stays on.
    struct RefusedOrder: Error, CustomStringConvertible {
        let description: String
    }

    func wholeMachines() async throws -> [WholeMachine] {
        WholeMachine.all(try await members(), nodes: try await nodes())
    }

    /// Orders a reboot or a power-off, and returns when the machine has taken the order or no longer answers.
    func press(_ kind: MachineOrder.Kind, on member: MemberVersion) async throws {
        let before: JSON? = try await facts(of: member)?["reboot"]
        _ = try await send(MachineOrder(kind: kind), to: member)
        // A machine of `41be169d` does not tell.
        guard let former = before?["order"] else { return }
        var cause: String?
        let isTaken = try await Wait(seconds: RebootOrder.patienceSeconds + 30).until {
            let now: JSON?
            do { now = try await facts(of: member)?["reboot"] } catch { return true }
            guard now?["boot"] == before?["boot"] else { return true }
            guard let order = now?["order"].flatMap(RebootOrder.init), order.id != former["uid"]?.string else {
                return false
            }
            if order.state == .refused { throw RefusedOrder(description: "\(member.name) stays on: \(order.cause)") }
            if order.state == .waiting, cause != order.cause {
                cause = order.cause
                printLine("the shutdown of \(member.name) waits: \(order.cause)")
            }
            return order.state == .taken
        }
        guard isTaken else {
            throw CommandFailure("\(member.name) has not taken the order: \(cause ?? "its journal may say why")")
        }
    }

    /// Throws unless the machine's master and its node are ready, and the node has reported since this boot.
    func requireService(of machine: WholeMachine, boot: String?) async throws {
        if let master = machine.names.master {
            guard try await survey()[master]?.isReady == true else { throw CommandFailure("its master is not ready") }
        }
        guard let node = try await nodes().first(where: { $0.name == machine.names.node }) else { return }
        guard NodeEvidence(node).readiness == .ready,
            node["status", "nodeInfo", "bootID"]?.string?.filter(\.isHexDigit) == boot
        else {
            throw CommandFailure("its node is not ready")
        }
    }
}
