// The rules of `tern remove`: which machine may leave, and which files are erased.
import API
import Operations
import Testing

@Suite struct RemovalTests {
    private typealias Refusal = ClusterRoster.Refusal

    /// The masters are m1 at h1, m2 at h2 and so on.
    private func roster(running: [Bool], nodes: [JSON] = []) -> ClusterRoster {
        let masters = zip(1..., running).map {
            ClusterRoster.Master(id: UInt64($0), name: "m\($0)", host: "h\($0)", isVoter: true, isRunning: $1)
        }
        return ClusterRoster(masters: masters, nodes: nodes)
    }

    private func node(_ name: JSON, at host: JSON = "h9", ready: JSON) -> JSON {
        let status: JSON = [
            "addresses": [["type": "InternalIP", "address": host]], "conditions": [["type": "Ready", "status": ready]]
        ]
        return ["metadata": ["name": name], "status": status]
    }

    @Test func `a running master leaves only by a command on the machine with its address`() throws {
        let all = roster(running: [true, true, true])
        #expect(try all.removal(of: "M1", isLost: false, ownHost: "h1") == .ownMaster)
        for host in ["h2", nil] {
            #expect(throws: Refusal.runsElsewhere("m1", host: "h1")) {
                try all.removal(of: "m1", isLost: false, ownHost: host)
            }
        }
    }

    @Test func `a master stays if the others would have no majority`() {
        #expect(throws: Refusal.lastMaster("m1")) {
            try roster(running: [true]).removal(of: "m1", isLost: false, ownHost: "h1")
        }
        #expect(throws: Refusal.noMajority(down: ["m3"])) {
            try roster(running: [true, true, false]).removal(of: "m1", isLost: false, ownHost: "h1")
        }
    }

    @Test(arguments: [([true, true], true), ([true, true, true], false), ([true, true, true, false], true)])
    func `a master runs until it is out if its vote is needed`(_ running: [Bool], _ isNeeded: Bool) {
        let all = roster(running: running)
        #expect(all.needsVote(of: all.masters[0]) == isNeeded)
    }

    @Test func `a machine is lost only if its master and its node are silent`() throws {
        let all = roster(
            running: [true, true, false], nodes: [node("m3", ready: "False"), node("w1", ready: "Unknown")])
        #expect(throws: Refusal.runs("m3")) { try all.requireLost("m3") }
        #expect(throws: Refusal.unknown("w2", known: ["m1", "m2", "m3", "w1"])) { try all.requireLost("w2") }
        #expect(throws: Refusal.silent("w1")) { try all.removal(of: "w1", isLost: false, ownHost: "h1") }
        #expect(try all.removal(of: "w1", isLost: true, ownHost: "h1") == .lostMachine)
    }

    @Test func `a worker on a master's machine gets no order to erase it`() {
        let all = roster(running: [true, true], nodes: [node("w1", at: "h2", ready: "True")])
        #expect(throws: Refusal.besideMaster("w1", master: "m2")) {
            try all.removal(of: "w1", isLost: false, ownHost: "h1")
        }
    }

    @Test func `copies are erased too, and an operator's files are not`() {
        #expect(
            ["pki.before-join-1", "store", "storefront", "shop"].map(Departure.Folder.data.owns) == [
                true, true, false, false
            ])
        #expect(["kubeconfig.before-restore-1", "audit.yaml"].map(Departure.Folder.settings.owns) == [true, false])
    }
}
