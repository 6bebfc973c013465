// The data with which a member starts: its log alone where that is enough, and the state later.
import Glibc
import KVCore
import KVDisk
import Raft
import Testing

private func folder() throws -> String {
    var template = Array("/tmp/tern-start-XXXXXX".utf8CString)
    return String(cString: try #require(mkdtemp(&template)))
}

private func entries(_ range: ClosedRange<UInt64>) -> [Entry] {
    range.map { Entry(term: Term(1), index: LogIndex($0), data: [1]) }
}

/// A directory with nine entries, five of which are applied.
private func fill(_ path: String, _ members: Configuration) throws {
    let disk = try ReplicaDisk(path: path, initial: members, cluster: 7)
    let hard = HardState(term: Term(1), vote: PeerID(2), commit: LogIndex(4))
    try disk.log.save([Save(id: SaveID(rawValue: 1), hardState: hard, entries: entries(1...9))])
    var changes = StateChanges()
    changes.counters.applied = EntryID(index: LogIndex(5), term: Term(1))
    changes.configuration = members
    changes.members = members.voters.map { Member(id: $0, name: "m\($0)", host: "host", port: 2380) }
    try disk.state.write(changes)
    _ = try disk.state.checkpoint()
}

@Test func `only its owner may enter a data directory and what is made above it`() throws {
    let path = try folder()
    defer { for made in ["/above/data", "/above", ""] { removeAll(path + made) } }
    func mode(_ path: String) -> mode_t {
        var facts = stat()
        return stat(path, &facts) == 0 ? facts.st_mode & 0o777 : 0
    }
    chmod(path, 0o755)
    _ = try DataDirectory(path + "/above/data")
    #expect(["/above", "/above/data"].map { mode(path + $0) } == [0o700, 0o700])
    #expect(mode(path) == 0o755, "a directory that was there stays as it is")
}

@Test func `a member with data starts with its log, and reads its state later`() throws {
    let path = try folder()
    defer { removeAll(path) }
    try fill(path, three)
    let folder = try ReplicaFolder(path: path, initial: .empty, cluster: 7)
    let start = try folder.start()
    #expect(start.state == nil)
    #expect(start.restored.entries == entries(1...9) && start.restored.snapshot.index == .zero)
    #expect(start.restored.hardState == HardState(term: Term(1), vote: PeerID(2), commit: LogIndex(4)))
    #expect(start.restored.snapshot.configuration == three && start.machine.sortedMembers.count == 3)
    let state = try folder.readState()
    #expect(state.damage == nil && state.machine.appliedIndex == LogIndex(5) && state.configuration == three)
}

@Test func `new members, single ones and those of another cluster read their state before they start`() throws {
    let path = try folder()
    defer { for name in ["new", "alone", "other"] { removeAll("\(path)/\(name)") }; rmdir(path) }
    #expect(try ReplicaFolder(path: "\(path)/new", initial: three).start().state?.isNew == true)
    let alone = Configuration(voters: [PeerID(1)])
    try fill("\(path)/alone", alone)
    #expect(try ReplicaFolder(path: "\(path)/alone", initial: alone).start().state?.machine.appliedIndex == LogIndex(5))
    try fill("\(path)/other", three)
    let other = try ReplicaFolder(path: "\(path)/other", initial: three, cluster: 8)
    #expect(throws: DiskError.self) { try other.start() }
}

@Test func `a state that is lost is found to be missing after the start`() throws {
    let path = try folder()
    defer { removeAll(path) }
    try fill(path, three)
    for name in ["state.sqlite", "state.sqlite-wal"] { unlink("\(path)/\(name)") }
    let folder = try ReplicaFolder(path: path, initial: .empty)
    #expect(try folder.start().state == nil)
    // The log has all entries.
    #expect(try folder.readState().isRebuilt)
}
