// A store that is larger than its limit, because the limit was lowered; and the memory that a snapshot takes.
import KVCore
import Raft
import Testing

@Test func `far above a lowered limit, growth is refused and the steps of a deletion have their reserve`() {
    var lab = ReplicaLab(3)
    let leader = lab.elect()
    for number in 0..<100 { lab.put("key\(number)", at: leader) }
    lab.pass(100)
    let limit = lab.cores[leader].state.stateBytes / 2
    lab.cores[leader].limitState(toBytes: limit)
    func isTaken(_ key: String, bytes: Int, isPartOfDeletion: Bool) -> Bool {
        var txn = Txn(success: [.put(Key(key), Array(repeating: 1, count: bytes))])
        txn.isPartOfDeletion = isPartOfDeletion
        let ticket = lab.propose(.txn(txn), at: leader)
        lab.settle()
        return lab.outcomes[ticket] != .failure(.noSpace)
    }
    #expect(!isTaken("more", bytes: 1, isPartOfDeletion: false))
    #expect(isTaken("marked", bytes: limit / 8, isPartOfDeletion: true))
    #expect(!isTaken("beyond", bytes: 1, isPartOfDeletion: true))
    lab.cores[leader].limitState(toBytes: limit * 4)
    #expect(isTaken("more", bytes: 1, isPartOfDeletion: false))
}

@Test func `a received snapshot shares the values that the outdated state has too`() throws {
    var driver = Driver()
    for key in ["same", "changed"] { driver.put(key) }
    let old = driver.machine.tree
    driver.put("changed")
    var source = SnapshotSource(driver.machine), sink = SnapshotSink()
    while !source.isDone { try sink.add(source.next(), known: old) }
    let new = try #require(sink.finish())
    func storage(_ key: String, in tree: OrderedTree) -> UInt? {
        tree.get(Key(key))?.value.withUnsafeBufferPointer { UInt(bitPattern: $0.baseAddress) }
    }
    #expect(new.stateHash == driver.machine.stateHash)
    #expect(storage("same", in: new.tree) == storage("same", in: old))
    #expect(storage("changed", in: new.tree) != storage("changed", in: old))
}
