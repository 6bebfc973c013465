// The order of a key's states: which master `tern keys` restarts next, and which keys may join or reach a master.
import Identity
import NetPKI
import Operations
import TestSupport
import Testing

struct KeyOrderTests {
    /// The states of a rotation from the key `a` to the key `b`.
    private static let states = [
        KeyFacts(signer: "a", trusted: []), KeyFacts(signer: "a", trusted: ["b"], next: "b"),
        KeyFacts(signer: "b", trusted: ["a"]), KeyFacts(signer: "b", trusted: [], replaced: ["a"])
    ]

    private func step(to wanted: Int, from states: [Int], unready: Set<Int> = []) -> KeyPlan.Step {
        let masters = zip(1..., states).map {
            KeyPlan.Master("m\($0)", Self.states[$1], isReady: !unready.contains($0))
        }
        return KeyPlan(.store, wanted: Self.states[wanted]).nextStep(among: masters)
    }

    @Test func `a master restarts only while all others are ready`() {
        #expect(step(to: 1, from: [1, 0, 0]) == .restart(master: "m2"))
        #expect(step(to: 1, from: [1, 0, 0], unready: [1]) == .wait(master: "m1"))
        #expect(step(to: 1, from: [1, 0, 0], unready: [3]) == .restart(master: "m3"))
        #expect(step(to: 1, from: [1, 0, 0], unready: [2, 3]) == .wait(master: "m3"))
        #expect(step(to: 1, from: [1, 1, 1], unready: [3]) == .wait(master: "m3"))
        #expect(step(to: 1, from: [1, 1, 1]) == .done)
    }

    @Test func `a replaced key is repaired from the others, and never sent to them`() {
        #expect(step(to: 3, from: [3, 0, 0]) == .restart(master: "m2"))
        let reason = "this machine has a key that the master m1 has replaced: run 'tern keys finish store' on m1"
        for outdated in 0...2 { #expect(step(to: outdated, from: [3, outdated]) == .refuse(reason: reason)) }
        let foreign = "no master uses the store keys of this directory: run this on a master"
        #expect(step(to: 3, from: [0, 0]) == .refuse(reason: foreign))
    }

    @Test(arguments: ClusterKey.allCases)
    func `a master joins only with the present keys or those of the next step`(_ key: ClusterKey) {
        let masters = Self.states.map { MasterKeys([key: $0], encryptionFile: "") }
        for (sealed, joining) in masters.enumerated() {
            let accepted = masters.indices.filter { joining.obstacle(toJoining: masters[$0]) == nil }
            #expect(accepted == Array(max(0, sealed - 1)...sealed))
        }
    }

    @Test func `a master joins only with the present keys of stored values, if the masters report them`() {
        let joining = MasterKeys([:], encryptionFile: "key1")
        #expect(joining.obstacle(toJoining: joining) == nil)
        for text in ["", "key2 key1"] {
            var present = MasterKeys([:], encryptionFile: text)
            #expect(joining.obstacle(toJoining: present)?.contains("encryption.yaml") == true)
            present.encryption = nil
            #expect(joining.obstacle(toJoining: present) == nil)
        }
    }

    @Test(arguments: [ClusterKey.store, .frontProxy, .serviceAccounts])
    func `a master takes the successor of its key, and then refuses the replaced one`(_ key: ClusterKey) throws {
        let directory = Shell.temporaryDirectory()
        defer { Shell.remove(directory) }
        _ = try ClusterIdentity(directory: directory)
        let old = try KeyFiles(directory: directory)
        var new = old
        try new.prepare(key)
        let prepared = new
        try new.use(key)
        try new.removeOtherKeys(key)
        try KeyService(directory: directory).install(new, of: key)
        #expect(try KeyFiles(directory: directory) == new)
        let restarted = try KeyService(directory: directory)
        for files in [old, prepared] {
            #expect(throws: MasterError.self) { try restarted.install(files, of: key) }
        }
        // An upload for another key brings none of these files along.
        try restarted.install(old, of: .cluster)
        #expect(try KeyFiles(directory: directory) == new)
    }
}
