// Members with empty data directories. They must not take part again under their old IDs, and cannot tell by
// themselves: like any member with an empty disk, they ask the others first (`FoundingDecision`, docs/decisions/0019).
// A host whose disk is lost is replaced by another machine. On any number of other hosts, even on most of them at once,
// the directories are only missing for a while, like volumes that were not mounted: no empty cluster may be founded
// meanwhile. A witness comes back under its ID, and catches up before it counts.

import KVCore
import Raft

extension World {
    var isAnyEmptied: Bool { hosts.contains { $0.isWithoutDisk } }

    /// It does not run, does not wait for the others' verdict, and was not refused.
    func mayBoot(_ position: Int) -> Bool {
        let host = hosts[position]
        return host.life == nil && host.foundingDecision == nil && !host.isRefused
    }
}

// MARK: The fault

extension World {
    mutating func emptyOne() {
        let witness = hosts.indices.first { hosts[$0].isWitness && hosts[$0].life != nil }
        if let witness, plan.voters >= 3, chance(700), lossesNow < damagedMax, !isAnyFlipped,
            hosts.allSatisfy({ $0.forgot == nil }), leader.map({ isSettled($0) }) == true
        {
            crash(witness, isPowerCut: true)
            if hosts[witness].disk.lost == nil { _ = emptyWitness(witness) }
            return
        }
        let all = hosts.indices.filter { mayEmpty($0) }
        if let position = all.randomElement(using: &random) { _ = emptyDisk(position) }
    }

    private func isSettled(_ leader: Int) -> Bool {
        hosts[leader].life.map { $0.raft.configurationIndex <= $0.raft.commitIndex } ?? false
    }

    /// False: not possible now.
    mutating func emptyDisk(_ position: Int, restartMax: UInt64? = nil) -> Bool {
        guard mayEmpty(position) else { return false }
        report.count(.emptiedDisks)
        if keepsTrace { note("the disk of \(hosts[position].id) is emptied") }
        hosts[position].isEmptied = true
        crash(position, isPowerCut: true, restartMax: restartMax)
        hosts[position].emptyDisk(seed: random.next())
        // The planted bug must be found by its effects, not because the host forgot its vote.
        if planted == .emptiedVotesAtOnce { checker.forgive(position) }
        return true
    }

    /// No more voters may be missing at a time, those with damaged logs included, than a quorum can do without.
    private func mayEmpty(_ position: Int) -> Bool {
        let host = hosts[position]
        return !isHealed && !isAnyFlipped && host.life != nil && (host.hasJoined || host.initialMembers.count > 1)
            && !host.isWitness && lossesNow < damagedMax && host.disk.lost == nil
            && hosts.allSatisfy({ $0.forgot == nil && !$0.isUnmounted }) && isSpared(position) && isRemovable(host.id)
    }

    /// All members agree on the configuration, which is not changing, and the others can go on without this one.
    private func isRemovable(_ peer: PeerID) -> Bool {
        guard let leader, let raft = hosts[leader].life?.raft, !raft.configuration.isJoint,
            raft.configurationIndex <= raft.commitIndex
        else { return false }
        let members = raft.configuration
        guard members.isVoter(peer), members.witness == nil || members.dataVoters.count > Configuration.dataVotersMin
        else { return false }
        return hosts.allSatisfy { host in
            let known = host.life?.raft.configuration ?? host.membersAtEnd
            return !members.isVoter(host.id) || known?.voters == members.voters && known?.isJoint == false
        }
    }

    /// Also while a candidate or a deposed leader relies on what the witness forgets. False: not possible now.
    mutating func emptyWitness(_ position: Int) -> Bool {
        guard hosts[position].life == nil, let members = leader.flatMap({ hosts[$0].life?.raft.configuration }),
            members.isVoter(hosts[position].id)
        else { return false }
        report.count(.emptiedWitnesses)
        if keepsTrace { note("the disk of the witness \(hosts[position].id) is emptied") }
        hosts[position].emptyDisk(seed: random.next())
        checker.forgive(position)
        return true
    }
}

// MARK: Missing directories

extension World {
    /// The directories of any hosts go missing at once, also those of the leader and of joined members; one of the
    /// first members keeps its data.
    mutating func unmountSome() {
        guard !isHealed, plan.voters > 1, !isAnyFlipped, !isAnyEmptied,
            hosts.allSatisfy({ $0.disk.lost == nil && $0.forgot == nil })
        else { return }
        let keepers = hosts.indices.filter { position in
            !hosts[position].hasJoined && !hosts[position].isWitness && hosts[position].disk.hardState.term > .zero
        }
        guard let keeper = keepers.randomElement(using: &random) else { return }
        let share = between(300, 1000)
        let victims = hosts.indices.filter { $0 != keeper && mayUnmount($0) && chance(share) }
        for position in victims { hosts[position].isUnmounted = true }
        for position in victims { unmount(position) }
        let most = hosts[keeper].life?.raft.configuration.voters.count ?? plan.voters
        if victims.count > most / 2 { report.count(.unmountedMajorities) }
        // While the others ask, the only host with data may be down, paused or cut off.
        switch below(4) {
        case 0: crash(keeper, isPowerCut: chance(500))
        case 1: pause(keeper)
        case 2: isolate(keeper)
        default: break
        }
    }

    /// The other members miss a joined host only once it votes.
    private func mayUnmount(_ position: Int) -> Bool {
        let host = hosts[position]
        guard !host.isWitness, host.foundingDecision == nil, !host.isRefused else { return false }
        return host.hasJoined ? isRemovable(host.id) : host.disk.hardState.term > .zero
    }

    private mutating func unmount(_ position: Int) {
        if keepsTrace { note("the directory of \(hosts[position].id) is missing") }
        report.count(.unmountedDisks)
        if hosts[position].hasJoined { report.count(.unmountedJoiners) }
        crash(position, isPowerCut: true, restartMax: 100_000)
        hosts[position].unmount(seed: random.next())
        if planted == .foundsByMajority { checker.forgive(position) }
        schedule(.remount(host: position), after: 200_000, 3_000_000)
    }

    mutating func remount(_ position: Int) -> Int? {
        guard hosts[position].isUnmounted else { return nil }
        if keepsTrace { note("the directory of \(hosts[position].id) is there again") }
        crash(position, isPowerCut: false)
        hosts[position].remount()
        guard mayBoot(position) else { return nil }
        boot(position)
        return position
    }
}

// MARK: Questions and answers

extension World {
    mutating func prove(_ position: Int) {
        if keepsTrace { note("\(hosts[position].id) begins with nothing") }
        schedule(.inquire(host: position, life: hosts[position].lives), after: 100, 2_000)
    }

    mutating func inquire(_ position: Int, _ life: Int) {
        guard hosts[position].foundingDecision != nil, hosts[position].lives == life else { return }
        askOthers(position)
        schedule(.inquire(host: position, life: life), after: 25_000, 100_000)
    }

    private mutating func askOthers(_ position: Int) {
        guard let foundingDecision = hosts[position].foundingDecision else { return }
        for other in hosts.indices where other != position && (other < plan.voters || hosts[position].hasJoined) {
            let inquiry = Inquiry(
                host: position, life: hosts[position].lives, other: other, question: foundingDecision.question,
                round: foundingDecision.round)
            pass(.asked(inquiry), from: position, to: other)
        }
    }

    private mutating func pass(_ event: Event, from: Int, to: Int) {
        guard !network.isCut(from: from, to: to), !network.isCut(from: to, to: from), !chance(network.quality.loss)
        else { return }
        schedule(event, after: network.quality.delayMin, network.quality.delayMax)
    }

    /// Answers as the shell does. A witness cannot tell.
    mutating func hear(_ inquiry: Inquiry) -> Int? {
        let position = inquiry.other, host = hosts[position]
        guard host.life != nil || host.foundingDecision != nil, !host.isWitness, !isPaused(position, .asked(inquiry))
        else {
            return nil
        }
        guard let life = host.life else {
            pass(.told(inquiry, host.answerWithoutData), from: position, to: inquiry.host)
            return nil
        }
        if let answer = life.core.answer(inquiry.question, founders: host.founders, hasJoined: host.hasJoined) {
            pass(.told(inquiry, answer), from: position, to: inquiry.host)
            return nil
        }
        life.lastTicket += 1
        let ticket = Ticket(rawValue: life.lastTicket)
        life.inquiries[ticket] = inquiry
        life.core.read(ticket)
        drain(position)
        return position
    }

    /// A majority has confirmed this host's answer.
    mutating func confirm(_ inquiry: Inquiry, _ failure: ReplicaFailure?, at position: Int) {
        let host = hosts[position]
        guard failure == nil, let core = host.life?.core else { return }
        let answer = core.answer(inquiry.question, founders: host.founders, hasJoined: host.hasJoined) ?? .isUnknown
        pass(.told(inquiry, answer), from: position, to: inquiry.host)
    }

    mutating func take(_ inquiry: Inquiry, _ answer: FoundingAnswer) -> Int? {
        let position = inquiry.host
        guard let foundingDecision = hosts[position].foundingDecision, hosts[position].lives == inquiry.life else {
            return nil
        }
        let peer = hosts[position].hasJoined ? hosts[inquiry.other].id : PeerID(UInt64(inquiry.other) + 1)
        hosts[position].note(answer, by: peer, asked: inquiry.round)
        switch hosts[position].foundingDecision?.verdict {
        case .isNew?: takePart(position)
        case .tookPart?: refuse(position)
        case .open?, nil:
            // The second round of questions begins at once.
            if hosts[position].foundingDecision?.round != foundingDecision.round { askOthers(position) }
            return nil
        }
        return position
    }

    private mutating func takePart(_ position: Int) {
        // The planted bug must be found by its effects, not by the founding of a second cluster.
        if hosts[position].isWithoutDisk, planted != .foundsByMajority {
            fail("host \(hosts[position].id): lost its data, and is taken for new")
        }
        guard let start = hosts[position].endFoundingCheck() else { return }
        report.count(.firstStarts)
        began(position, start)
    }

    private mutating func refuse(_ position: Int) {
        if keepsTrace { note("\(hosts[position].id) took part before") }
        let id = hosts[position].id
        // A member that was removed before it stored anything is refused, too.
        let isFormer = hosts.contains { $0.life?.raft.configuration.former.contains(id) == true }
        if !hosts[position].isWithoutDisk, !isFormer { fail("host \(id): is refused, and lost no data") }
        report.count(.refusedStarts)
        hosts[position].refuse()
        guard !hosts[position].isUnmounted else { return }
        schedule(.operate(host: position), after: 10_000, 300_000)
    }
}

// MARK: The operator

extension World {
    /// Runs `member remove`, then `member add` with a new machine, until that one votes.
    mutating func operate(_ position: Int) -> Int? {
        let host = hosts[position]
        guard let leader, hosts[leader].pausedUntil <= now, let raft = hosts[leader].life?.raft,
            !raft.configuration.isJoint, raft.configurationIndex <= raft.commitIndex
        else { return operateLater(position) }
        // A host whose directory is only missing comes back with it, so it is not replaced.
        guard !host.isUnmounted else { return nil }
        let members = raft.configuration
        if host.isRefused, !members.contains(host.id) {
            report.count(.replacedMembers)
            hosts[position].replace(by: PeerID(host.id.rawValue + 100), seed: random.next(), isWitness: false)
            if keepsTrace { note("\(host.id) is out, \(hosts[position].id) takes its place") }
            boot(position)
            return operateLater(position)
        }
        guard host.isRefused || !isHealed && !isAnyEmptied && !members.former.contains(host.id) else { return nil }
        guard let wish = wish(host, members) else { return nil }
        _ = hosts[leader].life?.core.request(wish)
        drain(leader)
        _ = operateLater(position)
        return leader
    }

    private mutating func operateLater(_ position: Int) -> Int? {
        schedule(.operate(host: position), after: 20_000, 200_000)
        return nil
    }

    private func wish(_ host: Host, _ members: Configuration) -> MemberChange? {
        if host.isRefused { return .remove(host.id) }
        if members.isVoter(host.id) { return nil }
        return members.contains(host.id) ? .promote(host.id) : .addLearner(host.id)
    }
}
