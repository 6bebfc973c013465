// The switch to and from encryption, as workers go through it that learn of each other late and in any order.
import API
import KernelNetwork
import Testing

struct EncryptionSwitchTests {
    private static func key(_ number: Int) throws -> TunnelKey {
        try #require(TunnelKey(Base64.encode([UInt8](repeating: UInt8(number), count: 32))))
    }

    private static func peer(_ number: Int, _ offer: TunnelOffer?, at host: Int? = nil) throws -> OverlayPeer {
        let ranges: [CIDR] = [try #require(CIDR("10.244.\(number).0/24"))]
        let address: IPAddress = IPAddress(v4: 0x0a00_0000 + UInt32(host ?? number))
        var peer = try #require(OverlayPeer(node: "w\(number)", podNetworks: ranges, addresses: [address]))
        peer.offer = offer
        return peer
    }

    /// Takes a step as `w0`, with which these peers have had a handshake.
    private func step(
        _ state: inout EncryptionSwitch, _ peers: [OverlayPeer], answered: [Int] = []
    ) throws
        -> EncryptionSwitch.Plan
    {
        let keys = state.keys(of: peers, own: try Self.key(0), at: IPAddress(v4: 0x0a00_0000))
        return state.step(peers, keys: keys, answered: Set(try answered.map(Self.key)))
    }

    private struct Worker {
        var state: EncryptionSwitch
        var hasDevice: Bool = false
        var published: TunnelOffer?
        /// The offers of all workers, as this one has last read them.
        var seen: [TunnelOffer?]
        var devicePeers: Set<Int> = []
        var encrypted: Set<String> = []
    }

    private func advance(_ index: Int, _ workers: inout [Worker]) throws {
        var own: Worker = workers[index]
        let others: [Int] = workers.indices.filter { $0 != index }
        let peers: [OverlayPeer] = try others.map { try Self.peer($0, own.seen[$0]) }
        let keys = own.state.keys(of: peers, own: try Self.key(index), at: IPAddress(v4: 0x0a00_0000 + UInt32(index)))
        own.hasDevice = own.hasDevice || own.state.hasFlag
        own.devicePeers = own.hasDevice ? Set(others.filter { keys["w\($0)"] != nil }) : []
        let answered: [Int] = own.devicePeers.filter { workers[$0].devicePeers.contains(index) }
        let plan = own.state.step(peers, keys: keys, answered: Set(try answered.map(Self.key)))
        if plan.stage == nil { (own.hasDevice, own.devicePeers) = (false, []) }
        own.encrypted = plan.encrypted
        own.published = own.hasDevice ? try plan.stage.map { TunnelOffer($0, try Self.key(index)) } : nil
        workers[index] = own
    }

    /// The paths on which a packet would be lost now.
    private func brokenPaths(_ workers: [Worker]) -> [String] {
        workers.indices.flatMap { from in
            workers.indices.filter { to in
                guard from != to else { return false }
                guard workers[from].encrypted.contains("w\(to)") else { return workers[to].state.phase == .closed }
                return !workers[from].devicePeers.contains(to) || !workers[to].devicePeers.contains(from)
            }.map { "w\(from) to w\($0)" }
        }
    }

    @Test(arguments: 0..<30) func `a rolling switch on and off breaks no path at any moment`(seed: UInt64) throws {
        var dice: UInt64 = seed
        func roll(_ sides: Int) -> Int {
            dice = dice &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int(dice >> 33) % sides
        }
        var workers: [Worker] = (0..<3).map {
            Worker(state: EncryptionSwitch(node: "w\($0)", hasFlag: false, phase: .open), seen: [nil, nil, nil])
        }
        func run(steps: Int) throws {
            for _ in 0..<steps {
                let (index, other) = (roll(3), roll(3))
                if roll(2) == 0 { workers[index].seen[other] = workers[other].published }
                try advance(index, &workers)
                try #require(brokenPaths(workers) == [])
            }
        }
        for hasFlag in [true, false] {
            for index in workers.indices {
                let saved: JSON = workers[index].state.tree
                workers[index].state = try #require(EncryptionSwitch(node: "w\(index)", hasFlag: hasFlag, saved))
                try run(steps: roll(12))
            }
            try run(steps: 400)
            for worker in workers {
                #expect(worker.encrypted.count == (hasFlag ? 2 : 0) && worker.hasDevice == hasFlag)
                #expect(worker.state.phase == (hasFlag ? .closed : .open))
            }
        }
    }

    @Test func `a pair without a key or a handshake stays in clear text, and is named`() throws {
        var state = EncryptionSwitch(node: "w0", hasFlag: true, phase: .open)
        let peers = try [1, 2].map { try Self.peer($0, TunnelOffer(.wanted, try Self.key($0))) } + [Self.peer(3, nil)]
        let plan = try step(&state, peers, answered: [1])
        #expect(plan.encrypted == ["w1"] && plan.stage == .wanted)
        #expect(
            plan.troubles == [
                "w0 and w2 exchange pod traffic in clear text: no handshake has succeeded",
                "w0 and w3 exchange pod traffic in clear text: w3 has published no key"
            ])
    }

    @Test func `a pair stays encrypted when a restore takes the keys from the Nodes`() throws {
        var state = EncryptionSwitch(node: "w0", hasFlag: true, phase: .open)
        _ = try step(&state, [Self.peer(1, TunnelOffer(.wanted, Self.key(1))), Self.peer(2, nil)], answered: [1])
        state = try #require(EncryptionSwitch(node: "w0", hasFlag: true, state.tree))
        let restored: [OverlayPeer] = try [Self.peer(1, nil), Self.peer(2, nil)]
        #expect(try step(&state, restored).encrypted == ["w1"])
        #expect(try state.keys(of: restored, own: nil, at: IPAddress(v4: 1)) == ["w1": Self.key(1)])
    }

    @Test func `after the switch a new node without a key gets nothing, and sends nothing`() throws {
        var state = EncryptionSwitch(node: "w0", hasFlag: true, phase: .open)
        let first: OverlayPeer = try Self.peer(1, TunnelOffer(.required, Self.key(1)))
        #expect(try step(&state, [first]).stage == .required)
        let plan = try step(&state, [first, Self.peer(2, nil)])
        #expect(plan.encrypted == ["w1", "w2"] && state.phase == .closed)
        #expect(plan.troubles == ["w0 and w2 exchange no pod traffic: w2 has published no key"])
        var newcomer = EncryptionSwitch(node: "w0", hasFlag: false, phase: .closed)
        #expect(try step(&newcomer, [first, Self.peer(2, nil)]).encrypted == ["w1"])
    }

    @Test func `a worker that alone loses the flag goes on encrypting`() throws {
        var state = try #require(EncryptionSwitch(node: "w0", hasFlag: false, ["phase": "closed"]))
        let plan = try step(&state, [Self.peer(1, TunnelOffer(.required, Self.key(1)))])
        #expect(plan.encrypted == ["w1"] && plan.stage == .ending && plan.troubles == [])
    }

    @Test func `a Node that repeats another one's key or address gets no tunnel`() throws {
        var state = EncryptionSwitch(node: "w0", hasFlag: true, phase: .closed)
        let peers: [OverlayPeer] = try [(1, 1, 1), (2, 1, 2), (3, 3, 1), (4, 0, 4)].map { number, key, host in
            try Self.peer(number, TunnelOffer(.required, Self.key(key)), at: host)
        }
        let plan = try step(&state, peers)
        #expect(plan.encrypted.count == 4)
        #expect(plan.troubles.map { $0.prefix(9) } == ["w0 and w2", "w0 and w3", "w0 and w4"])
    }

    @Test(arguments: ["", "required", "required x", "always KEY", "required KEY remove", "required KEY\n"])
    func `a malformed offer counts as none`(_ text: String) throws {
        #expect(try TunnelOffer(text.replacing("KEY", with: Self.key(1).description)) == nil)
    }

    @Test func `a silent peer is pinged and then added anew, and one that answers is left alone`() throws {
        var silence = TunnelSilence()
        let (quiet, busy, start) = (try Self.key(1), try Self.key(2), ContinuousClock.now)
        let steps: [TunnelSilence.Step] = [0, 7, 8, 22, 24].map { (second: UInt64) in
            silence.step(received: [quiet: 92, busy: second], now: start + .seconds(second))
        }
        #expect(steps.map(\.pings) == [[], [], [quiet], [], []])
        #expect(steps.map(\.renewals) == [[], [], [], [quiet], []])
    }
}
