// Takes a machine out of its cluster and erases its credentials (decision 0061). It checks everything
// before the first change, and every step can be repeated.
import API
import APIClient
import Health
import Machine
import Operations
import Polling
import Program
import System
import Turns

package struct MachineRemoval {
    private static let silenceSecondsMax: Int = 90

    /// The name of the master or node.
    let name: String
    let consent: Consent
    /// Goes on although the node has local volumes, or pods with a `PodAnchor`.
    package var acceptDataLoss: Bool = false
    /// How long the pods may take to leave.
    package var timeoutSeconds: Int = 300
    private let request: ClusterRequest

    package init(_ name: String, _ request: ClusterRequest, consent: Consent) {
        (self.name, self.request, self.consent) = (name, request, consent)
    }

    /// With `isLost`, the machine stays off, and only the cluster changes.
    package func run(isLost: Bool) async throws {
        let machine = request.machine
        if let departure = try Departure(in: machine.configDir), departure.name == name.lowercased(), !isLost {
            try requireRoot("to remove a machine")
            try consent.obtain("The removal of this machine has begun. This completes it.")
            return try await complete(departure, machine)
        }
        try machine.requireNoDeparture()
        let target = try ClusterTarget(request)
        try target.requireMachines("'tern remove'", instead: "'tern kill' and 'tern member remove' take a host out")
        let cluster = try await ClusterMachines(target)
        let roster = try await self.roster(cluster)
        if roster.master(name) == nil, roster.node(name) == nil,
            let time = try await cluster.store().read(markKey).value?.string
        {
            return printLine("\(name) is removed, since \(time).")
        }
        if !isLost, let master = roster.master(name), try machine.settings(.master)?["--name"] == master.name,
            try ownHost(machine) != master.host
        {
            throw CommandFailure(
                "nothing was changed: \(name) now runs at \(master.host), so this machine was replaced or is a copy. "
                    + "To erase it, run 'tern stop' and add --local")
        }
        switch try roster.removal(of: name, isLost: isLost, ownHost: target.master == nil ? nil : try ownHost(machine))
        {
        case .ownMaster: try await removeOwnMaster(roster, cluster, machine)
        case .runningWorker: try await removeWorker(roster.node(name) ?? [:], cluster)
        case .lostMachine: try await removeLost(roster, cluster)
        }
    }

    private func roster(_ cluster: ClusterMachines) async throws -> ClusterRoster {
        do { return try await cluster.roster() } catch let error as StatusError {
            throw CommandFailure(
                "the cluster does not answer: \(error.message)\nThis needs a quorum of running masters. If this "
                    + "machine belongs to no cluster any more, run 'tern stop' and add --local")
        }
    }

    /// nil on a clone, which has a master's settings but not its address.
    private func ownHost(_ machine: MachineServices) throws -> String? {
        guard let host = try machine.settings(.master).map({ InstalledMaster($0).host }) else { return nil }
        return try MachineAddress.isLocal(host) ? host : nil
    }

    /// The Node of this machine's worker, unless another machine has taken its name.
    private func ownNode(_ roster: ClusterRoster, _ machine: MachineServices) throws -> JSON? {
        guard let node = roster.node(try machine.settings(.worker)?["--name"] ?? name) else { return .none }
        return try MachineAddress.isLocal(MemberVersion(node: node).host) ? node : .none
    }

    /// Names what the node takes with it, before the question.
    private func acceptedLosses(of node: JSON, _ cluster: ClusterMachines) async throws -> [NodeDrain.Loss] {
        let losses: [NodeDrain.Loss] = try await NodeDrain(node, cluster.connection.client).losses()
        let offer: [String] = try await ClaimSurvey(cluster.connection.client).offer(
            for: node.name, isLost: !ClaimSurvey.isReady(node), now: Timestamp.nowSeconds())
        guard losses.isEmpty || acceptDataLoss else {
            throw CommandFailure(
                "nothing was changed:\(losses.map { "\n  \($0)" }.joined())\nMove them, or add --accept-data-loss"
                    + offer.map { "\n\($0)" }.joined())
        }
        for loss in losses { printError("warning: \(loss)") }
        if !ClaimSurvey.isReady(node) { for line in offer { printError(line) } }
        return losses
    }

    /// Drains the node, and runs `next`. A failure of either leaves the node as schedulable as it was.
    private func drain(
        _ node: JSON, accepting accepted: [NodeDrain.Loss], _ cluster: ClusterMachines,
        then next: () async throws -> Void = {}
    ) async throws {
        let client: RESTClient = cluster.connection.client
        try await client.cordonForTurn(node.name)
        do {
            // The question may have waited for long.
            if let loss = try await NodeDrain(node, client).losses().first(where: { !accepted.contains($0) }) {
                throw CommandFailure("nothing was changed, because now \(loss). Repeat the command")
            }
            printLine("moving the pods off \(name)")
            try await NodeDrain(node, client).run(for: .removal, seconds: timeoutSeconds)
            try await next()
        } catch {
            try await client.liftTurnCordons()
            throw error
        }
    }

    /// The roster has its own rule for the majority. The removal takes over any work on the machine or from it.
    private func holdTurn(_ cluster: ClusterMachines, _ body: () async throws -> Void) async throws {
        let own = name.lowercased()
        let isOwn: (Turn) -> Bool = {
            $0.machine?.lowercased() == own || ($0.purpose != .removal && $0.holder.lowercased() == own)
        }
        try await cluster.holdTurn(.removal, reason: "tern remove \(name)", replacing: isOwn) { turn in
            // A reboot that the machine was driving may have cordoned another node.
            if let former = turn.inherited, former.purpose == .reboot, former.machine?.lowercased() != own {
                try await RebootRecord(former.record).undoCordon(cluster.connection.client)
            }
            turn.leave(unfinished: false)
            try await turn.move(to: name, stopsMaster: false)
            try await body()
        }
    }

    // MARK: - The three ways

    private func removeOwnMaster(
        _ roster: ClusterRoster, _ cluster: ClusterMachines, _ machine: MachineServices
    ) async throws {
        try Self.requireSystemd()
        let own: String? = try machine.master()?.hostAndPort
        let departure: Departure = Departure(
            name: name.lowercased(), dataDirectory: machine.dataDir,
            servers: try await cluster.connection.settings().masters.filter { $0 != own })
        guard !departure.servers.isEmpty else { throw ClusterRoster.Refusal.lastMaster(name) }
        let node: JSON? = try ownNode(roster, machine)
        var losses: [NodeDrain.Loss] = []
        if let node { losses = try await acceptedLosses(of: node, cluster) }
        try consent.obtain("The master \(name) leaves the cluster. \(try erasureNotice(departure, machine))")
        try await holdTurn(cluster) {
            if let node { try await drain(node, accepting: losses, cluster) }
            try departure.write(in: machine.configDir)
            try await leaveCluster(departure, machine, cluster: try await remainingCluster(departure))
        }
        try erase(departure, machine, isStopped: true)
    }

    private func removeWorker(_ node: JSON, _ cluster: ClusterMachines) async throws {
        let worker: MemberVersion = MemberVersion(node: node)
        do {
            guard try await cluster.send(MachineOrder(kind: .checkErasure), to: worker) != .none else {
                throw CommandFailure("it runs a stock kubelet")
            }
        } catch {
            throw CommandFailure(
                "nothing was changed: \(name) cannot be told to erase itself: \(error)\n"
                    + "Drain and stop it, then add --lost")
        }
        let losses: [NodeDrain.Loss] = try await acceptedLosses(of: node, cluster)
        try consent.obtain(
            "The worker \(name) at \(worker.host) leaves the cluster, and erases its keys, settings and images.")
        try await holdTurn(cluster) {
            try await drain(node, accepting: losses, cluster) {
                _ = try await cluster.send(MachineOrder(kind: .erase), to: worker)
            }
            printLine("\(name) has erased its keys, and stops")
            try await waitForSilence(of: node, cluster)
            try await forget(node, cluster)
        }
        printLine("\(name) is removed. There, 'journalctl -u tern-remove' lists the erased files.")
    }

    private func removeLost(_ roster: ClusterRoster, _ cluster: ClusterMachines) async throws {
        if let node = roster.node(name) {
            for loss in try await NodeDrain(node, cluster.connection.client).losses() { printError("warning: \(loss)") }
            let survey: ClaimSurvey = try await ClaimSurvey(cluster.connection.client)
            for line in survey.offer(for: node.name, isLost: true, now: Timestamp.nowSeconds()) { printLine(line) }
        }
        try consent.obtain(
            "\(name) leaves the cluster. Make sure that it is off: its pods start elsewhere, also stateful ones.")
        try await holdTurn(cluster) {
            // The question may have waited for long.
            if consent != .given { try await cluster.roster().requireLost(name) }
            if let master = roster.master(name) { try await removeMember(master, roster, cluster) }
            try await forget(roster.node(name), cluster)
        }
        printLine("\(name) is removed. \(Self.lostDiskAdvice(name, wasMaster: roster.master(name) != nil))")
    }

    static func lostDiskAdvice(_ name: String, wasMaster: Bool) -> String {
        let all: String = "each key of 'tern keys', and the Secrets"
        // After a restore, the cluster no longer knows which of its nodes were masters.
        let keys: String =
            wasMaster ? all : "the key 'cluster' of 'tern keys'.\nIf it ever was a master, replace \(all)"
        return """
            Its disk still opens the cluster. If you get it back, run there:
              tern stop && tern remove \(name) --local
            If somebody else may have it, replace \(keys).
            """
    }

    // MARK: - Steps

    /// Takes this master out of the cluster, unless the record says that it is out, and erases the machine.
    private func complete(_ departure: Departure, _ machine: MachineServices) async throws {
        if !departure.servers.isEmpty {
            let cluster = try await remainingCluster(departure)
            try await holdTurn(cluster) { try await leaveCluster(departure, machine, cluster: cluster) }
        }
        try erase(departure, machine, isStopped: !departure.servers.isEmpty)
    }

    private func remainingCluster(_ departure: Departure) async throws -> ClusterMachines {
        var remaining = request
        remaining.servers = departure.servers
        return try await ClusterMachines(try ClusterTarget(remaining))
    }

    private func leaveCluster(_ departure: Departure, _ machine: MachineServices, cluster: ClusterMachines) async throws
    {
        let roster: ClusterRoster = try await self.roster(cluster)
        if let master = roster.master(name), try master.host == ownHost(machine) {
            try await leave(as: master, roster, cluster, machine)
        }
        // A running worker would register again.
        try stopServices(machine)
        try await forget(try ownNode(roster, machine), cluster)
        try Departure(name: departure.name, dataDirectory: departure.dataDirectory).write(in: machine.configDir)
    }

    private func leave(
        as master: ClusterRoster.Master, _ roster: ClusterRoster, _ cluster: ClusterMachines, _ machine: MachineServices
    ) async throws {
        do {
            try roster.requireMajority(without: master)
            // A master that stops in order hands over its leadership, its clients and the shared address.
            if !roster.needsVote(of: master) {
                try Subprocess.run(["systemctl", "stop", MachineServices.unit(.master)])
            }
            try await removeMember(master, roster, cluster)
        } catch {
            _ = try machine.startUnlessActive(.master)
            throw CommandFailure("\(error)\nThis master runs on, and has all its data. Repeat the command")
        }
    }

    private func removeMember(
        _ master: ClusterRoster.Master, _ roster: ClusterRoster, _ cluster: ClusterMachines
    ) async throws {
        try await StoreClient.withAnyMaster(
            roster.masters.filter { $0.isRunning && $0 != master }.map(\.host),
            port: try await cluster.connection.settings().storePort, identity: cluster.identity, to: "remove \(name)"
        ) { try await $0.removeMember(master.id) }
        let remaining: [ClusterRoster.Master] = try await cluster.roster().masters
        guard !remaining.contains(where: { $0.id == master.id }) else {
            throw CommandFailure("\(name) is still a member")
        }
        printLine("the masters are now \(remaining.map(\.name).sorted().joined(separator: ", "))")
        if remaining.count == 2 { printLine("With two masters the cluster stops when either fails. Join a third one.") }
    }

    /// A worker that still runs would register its deleted Node again.
    private func waitForSilence(of node: JSON, _ cluster: ClusterMachines) async throws {
        let isSilent = try await Wait(seconds: Self.silenceSecondsMax, every: .seconds(1)).showing("\(name) is silent")
            .until {
                Diagnosis.isSilent(try await cluster.connection.client.get(.nodes, namespace: nil, name: node.name))
            }
        if isSilent { return }
        throw CommandFailure("\(name) still reports. Run 'tern remove \(name)' there, then repeat this with --lost")
    }

    /// The key that tells a repeated removal from a mistyped name.
    private var markKey: String { "/tern/removed/\(name.lowercased())" }

    /// Deletes the machine's own flags, and its Node.
    private func forget(_ node: JSON?, _ cluster: ClusterMachines) async throws {
        await cluster.record(.removal, of: name, "removed \(name) with tern remove")
        try await cluster.store().write(markKey, .string(Timestamp.text(Timestamp.nowSeconds())))
        try await ConfigStore.ifUsed(cluster.connection, identity: cluster.identity)?.update { config in
            for machine in [name, node?.name ?? name] { config.forget(machine: machine) }
        }
        guard let node else { return }
        do {
            try await cluster.connection.client.delete(
                .nodes, namespace: nil, name: node.name, DeleteOptions(uid: node.uid))
            _ = try await cluster.connection.client.get(.nodes, namespace: nil, name: node.name)
            printError("warning: the Node \(node.name) stays until its finalizers are done")
        } catch { guard error.isNotFound else { throw error } }
    }
}
