// Replicas that take part before their state is read from disk.
import KVCore
import Raft
import Testing

extension ReplicaLab {
    /// The process of a replica ends, and the next one starts with the log alone. Returns the state on its disk.
    fileprivate mutating func restartWithoutState(_ i: Int) -> StateMachine {
        let old = cores[i]
        var entries: [Entry] = []
        old.raft.forEachEntry(after: .zero) { entries.append($0) }
        let first = SnapshotMetadata(index: .zero, term: .zero, configuration: old.raft.configuration)
        cores[i] = ReplicaCore(
            id: old.id, settings: RaftSettings(), limits: old.limits,
            restored: Restored(hardState: old.raft.hardState, snapshot: first, base: .zero, entries: entries),
            state: StateMachine(), initialMembers: old.members, seed: 100 + old.id.rawValue, now: clocks[i],
            isLoadingState: true)
        return old.state
    }

    fileprivate mutating func read(_ state: StateMachine, at i: Int) {
        cores[i].stateLoaded(state, cores[i].raft.configuration)
        settle()
    }
}

@Test func `a replica without its state acknowledges entries, and applies them once the state is read`() {
    var lab = ReplicaLab(3)
    let leader = lab.elect(), late = (leader + 1) % 3
    lab.write(20, at: leader)
    let state = lab.restartWithoutState(late)
    lab.cut = [(leader + 2) % 3]
    #expect(lab.put("with its vote alone", at: leader) != nil)
    let read = lab.read(at: late)
    lab.pass(300)
    #expect(lab.cores[late].state.appliedIndex == .zero && !lab.grantedReads.contains(read))
    #expect(lab.cores[late].tookPart(PeerID(1)) == nil)
    lab.read(state, at: late)
    lab.pass(300)
    #expect(lab.grantedReads.contains(read))
    #expect(lab.cores[late].state.stateHash == lab.cores[leader].state.stateHash)
    #expect(lab.put("after", at: late) != nil)
}

@Test func `a replica without its state votes for one that has its own, and does not lead`() {
    for late in 0..<3 {
        var lab = ReplicaLab(3)
        let leader = lab.elect()
        guard late != leader else { continue }
        lab.write(5, at: leader)
        lab.pass(100)
        _ = lab.restartWithoutState(late)
        lab.pass(100)
        lab.cut = [leader]
        for other in 0..<3 where other != leader { lab.cores[other].connectionLost(to: lab.cores[leader].id) }
        for _ in 0..<30 {
            lab.pass(10)
            #expect(!lab.cores[late].raft.isLeader)
        }
        #expect(lab.leader == 3 - leader - late)
    }
}

@Test func `a replica without its state that has the longest log brings the other up to date and hands over`() {
    var lab = ReplicaLab(3)
    let leader = lab.elect(), late = (leader + 1) % 3, behind = (leader + 2) % 3
    lab.write(5, at: leader)
    lab.cut = [behind]
    #expect(lab.put("on two of them", at: leader) != nil)
    _ = lab.restartWithoutState(late)
    lab.cut = [leader]
    for _ in 0..<100 where lab.leader != behind { lab.pass(10) }
    lab.pass(50)
    #expect(lab.leader == behind)
    #expect(lab.cores[behind].view.get(Key("on two of them")) != nil)
    #expect(lab.put("more", at: behind) != nil)
}

@Test func `if all replicas lack their state, the first one to read it leads`() {
    for first in 0..<3 {
        var lab = ReplicaLab(3)
        let leader = lab.elect()
        lab.write(5, at: leader)
        lab.pass(100)
        let states = (0..<3).map { lab.restartWithoutState($0) }
        lab.pass(3000)
        let waiting = lab.propose(.txn(Txn(success: [.put(Key("early"), [1])])), at: first)
        lab.pass(50)
        #expect(lab.outcomes[waiting] == nil)
        lab.read(states[first], at: first)
        for _ in 0..<50 where lab.leader != first { lab.pass(10) }
        #expect(lab.leader == first)
        lab.pass(200)
        #expect(lab.outcomes[waiting] != nil && lab.put("now", at: first) != nil)
        for other in 0..<3 where other != first { lab.read(states[other], at: other) }
        lab.pass(500)
        #expect(Set(lab.cores.map(\.state.stateHash)).count == 1)
    }
}

@Test func `a replica that finds its state damaged after it began fetches another one`() {
    var lab = ReplicaLab(3)
    let leader = lab.elect(), late = (leader + 1) % 3
    lab.write(5, at: leader)
    _ = lab.restartWithoutState(late)
    lab.pass(100)
    lab.cores[late].stateUnreadable()
    #expect(lab.cores[late].isQuarantined)
    lab.pass(2000)
    #expect(!lab.cores[late].isQuarantined && lab.cores[late].statesInstalled == 1)
    #expect(lab.cores[late].state.stateHash == lab.cores[leader].state.stateHash)
}

/// An installed snapshot that had not reached the log when the last process ended.
@Test func `a state ahead of the log lets the log begin behind it`() {
    var lab = ReplicaLab(3)
    let leader = lab.elect(), late = (leader + 1) % 3
    lab.write(5, at: leader)
    lab.pass(100)
    _ = lab.restartWithoutState(late)
    lab.cut = [late]
    lab.write(5, at: leader)
    let ahead = lab.cores[leader].state
    #expect(ahead.appliedIndex > lab.cores[late].raft.lastIndex)
    lab.read(ahead, at: late)
    #expect(lab.cores[late].raft.compactIndex == ahead.appliedIndex)
    #expect(lab.cores[late].raft.brokenInvariant == nil)
    lab.cut = []
    #expect(lab.put("after", at: leader) != nil)
    lab.pass(500)
    #expect(lab.cores[late].state.stateHash == lab.cores[leader].state.stateHash)
}
