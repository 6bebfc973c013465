// The targets of faults: roles and named hosts, and the hosts that they stand for when a fault strikes. No I/O.

/// Which hosts a fault strikes. They are found when it strikes.
package enum Role: String, CaseIterable, Sendable {
    case leader, follower, master, masters, worker, workers, all, balancer
    /// The worker that has the load balancer's address.
    case holder

    /// Pods on the hosts, or the way to them, are affected.
    package var hasWorkers: Bool { [.worker, .workers, .all, .holder].contains(self) }
    package var hasSeveralMasters: Bool { [.masters, .all].contains(self) }
    package var isPlural: Bool { [.masters, .workers, .all].contains(self) }
}

/// A kind of fault and the role or host that it strikes: `kill@worker`, `loss@m2`.
package struct FaultChoice: Hashable, Sendable, CustomStringConvertible {
    package enum Target: Hashable, Sendable {
        case role(Role)
        case host(String)
    }

    package let kind: FaultKind
    package let target: Target
    /// The target's role. For a named host it is `master` or `worker`, because one machine can be both.
    package let role: Role

    package init(_ kind: FaultKind, _ role: Role) { (self.kind, target, self.role) = (kind, .role(role), role) }

    package init(_ kind: FaultKind, _ role: Role, named name: String) {
        (self.kind, target, self.role) = (kind, .host(name), role)
    }

    package var description: String {
        switch target {
        case .role(let role): "\(kind.rawValue)@\(role.rawValue)"
        case .host(let host): "\(kind.rawValue)@\(host)"
        }
    }

    /// The same kind on one of the target's hosts in a development cluster, whose workers' names begin with `w`.
    package func narrowed(to host: String) -> FaultChoice {
        if kind == .leadership || role == .balancer { return self }
        return FaultChoice(kind, host.hasPrefix("w") ? .worker : .master, named: host)
    }

    package var touchesMasters: Bool { !touchesWorkers || role == .all }
    package var touchesWorkers: Bool { role.hasWorkers }
    package var needsLeader: Bool { [.leader, .follower].contains(role) }

    /// No majority of the masters may be left.
    package var mayStopCluster: Bool {
        // With loss at both ends more than a third of the packets between masters is lost: connections stall for
        // seconds.
        let stops = kind.stopsHost || kind == .restart || kind == .loss
        return role == .balancer || (role.hasSeveralMasters && stops)
    }
}

/// The names of a cluster's hosts.
package struct FaultHosts: Hashable, Sendable {
    /// The process that balances the clients of a development cluster over its masters.
    package static let balancer: String = "gateway"

    package let masters: [String]
    package let workers: [String]
    /// The workers that may be on the command's machine. They are never isolated, which would cut the command off too.
    package var ownWorkers: Set<String> = []
    /// The hosts of the roles `leader` and `holder`, as far as they are known.
    package var leader: String?
    package var holder: String?

    package init(masters: [String], workers: [String]) { (self.masters, self.workers) = (masters, workers) }

    /// The hosts of a development cluster or a test.
    package init(masters: Int, workers: Int) {
        self.init(masters: (0..<masters).map { "m\($0 + 1)" }, workers: (0..<workers).map { "w\($0 + 1)" })
    }

    /// The hosts of the choice's target. A role that is not plural strikes one of them.
    package func candidates(of choice: FaultChoice) -> [String] {
        if case .host(let name) = choice.target { return [name] }
        let workers = workers.filter { choice.kind != .isolate || !ownWorkers.contains($0) }
        switch choice.role {
        case .leader: return masters.filter { $0 == leader }
        case .follower: return masters.filter { $0 != leader }
        case .master, .masters: return masters
        case .worker, .workers: return workers
        case .all: return masters + workers
        case .holder: return workers.filter { $0 == holder }
        case .balancer: return [Self.balancer]
        }
    }

    /// The hosts of each choice. Successive values of `turn` pick a role's hosts one after the other. A host that one
    /// fault stops is not stopped again or struck from inside, so a choice may get none.
    package func place(_ choices: [FaultChoice], turn: Int) -> [[String]] {
        precondition(turn >= 0)
        var placed = [[String]](repeating: [], count: choices.count)
        var stopped: Set<String> = []
        // Faults that stop hosts come first, and among them those that have no choice.
        func rank(_ index: Int) -> [Int] {
            [choices[index].kind.stopsHost ? 0 : 1, min(2, candidates(of: choices[index]).count), index]
        }
        for index in choices.indices.sorted(by: { rank($0).lexicographicallyPrecedes(rank($1)) }) {
            let choice = choices[index]
            var hosts = candidates(of: choice)
            if choice.kind.actsInside || choice.kind.stopsHost { hosts.removeAll(where: stopped.contains) }
            placed[index] = choice.role.isPlural || hosts.isEmpty ? hosts : [hosts[turn % hosts.count]]
            if choice.kind.stopsHost { stopped.formUnion(placed[index]) }
        }
        return placed
    }

    /// As `place`, but throws if a fault would strike nothing.
    package func placeAll(_ choices: [FaultChoice], turn: Int) throws(FaultRefusal) -> [[String]] {
        let placed = place(choices, turn: turn)
        for (choice, hosts) in zip(choices, placed) where hosts.isEmpty {
            throw FaultRefusal("\(choice) finds no host that the faults beside it leave running")
        }
        return placed
    }
}
