// A worker's pings to one other machine, over links that die, delay, lose and flap.
import API
import APIClient
import KernelNetwork
import NIOCore
import NodeTrials
import Polling
import ServiceRules
import System
import TestSupport
import Testing

/// Plays the rounds of a worker. `delay` gives the round trip of a packet that is sent at a time; nil loses it.
private struct Link {
    var pings: (_ time: Int64, _ isTunnel: Bool) -> Int64?
    var connections: (_ time: Int64) -> Int64? = { _ in nil }
    var silence = PeerSilence()
    var leaderFrom: Int64 = 0

    /// For each round, its time, whether the peer is silent, and the silence that the leader hears of.
    mutating func play(for length: Int64) throws -> [(time: Int64, isSilent: Bool, reported: Int64)] {
        let addresses = try ["192.0.2.2", "10.244.2.0"].map { try #require(IPAddress($0)) }
        let peers = [WatchedPeer(name: "w2", addresses: addresses, kubeletPort: 10250)]
        var flying: [(arrival: Int64, address: IPAddress?)] = []
        var (now, pause, rounds): (Int64, Int64, [(Int64, Bool, Int64)]) = (0, 0, [])
        while now < length {
            let arrived = flying.filter { $0.arrival <= now }
            flying.removeAll { $0.arrival <= now }
            silence.pass(
                pause, peers, answers: Set(arrived.compactMap(\.address)),
                connected: arrived.contains { $0.address == nil } ? ["w2"] : [],
                hasLeader: silence.awaitsLeader && now >= leaderFrom)
            let round = silence.round(peers)
            for address in round.pings {
                if let delay = pings(now, address == addresses[1]) { flying.append((now + delay, address)) }
            }
            if !round.connections.isEmpty, let delay = connections(now) { flying.append((now + delay, nil)) }
            rounds.append((now, silence.silent == ["w2"], silence.reported["w2"] ?? 0))
            pause = round.pauseMilliseconds
            now += pause
        }
        return rounds
    }
}

struct PeerSilenceTests {
    @Test(arguments: [Int64(5001), 5100, 5299])
    func `a dead machine is silent within a second, and stays so after the reports have ended`(death: Int64) throws {
        var link = Link { time, _ in time < death ? 1 : nil }
        let rounds = try link.play(for: 200_000)
        let first = try #require(rounds.first { $0.isSilent })
        #expect((700...1000).contains(first.time - death))
        #expect(rounds.allSatisfy { $0.isSilent == ($0.time >= first.time) })
        #expect(rounds.last?.reported == 0)
    }

    @Test func `a machine that has never answered a ping is never silent`() throws {
        var link = Link { _, _ in nil }
        #expect(try link.play(for: 60_000).allSatisfy { !$0.isSilent })
    }

    @Test func `a new firewall for pings makes no machine silent`() throws {
        var outer = Link { time, isTunnel in time < 5000 || isTunnel ? 1 : nil }
        #expect(try outer.play(for: 60_000).allSatisfy { !$0.isSilent })
        var all = Link(pings: { time, _ in time < 5000 ? 1 : nil }, connections: { _ in 1 })
        #expect(try all.play(for: 60_000).allSatisfy { !$0.isSilent })
    }

    @Test(arguments: stride(from: Int64(0), through: 3600, by: 100).map { $0 })
    func `a link that turns slow is used again at its first answer, and confirms no loss`(delay: Int64) throws {
        var link = Link { time, _ in time < 5000 ? 1 : delay }
        let rounds = try link.play(for: 60_000)
        #expect(rounds.allSatisfy { !$0.isSilent || (delay > 600 && $0.time <= 5700 + delay) })
        #expect(rounds.allSatisfy { $0.reported < 4000 })
    }

    @Test(arguments: [Int64(500), 1500, 2500, 3000, 4500, 8000, 15_000])
    func `a flapping link confirms a loss at its first outage at most`(outage: Int64) throws {
        let period = outage + 3000
        var link = Link { time, _ in time % period < 3000 ? 1 : nil }
        let confirming = try link.play(for: 200_000).filter { $0.reported >= 4000 }
        #expect(confirming.allSatisfy { $0.time <= period + 300 })
        #expect(confirming.isEmpty == (outage < 4000))
    }

    @Test(arguments: [Int64(50_000), 200_000])
    func `with a longer grace period, a flapping link also confirms one loss at most`(gracePeriod: Int64) throws {
        let times = FailoverTimes(gracePeriod: gracePeriod)
        let period = times.confirmingSilence + 8000
        var link = Link { time, _ in time % period < 3000 ? 1 : nil }
        link.silence.times = times
        let confirming = try link.play(for: 3 * period).filter { $0.reported >= times.confirmingSilence }
        #expect(!confirming.isEmpty && confirming.allSatisfy { $0.time <= period + 300 })
    }

    @Test func `a machine that dies after a flap is reported when its silence is longer than a flap`() throws {
        var link = Link { time, _ in (5000..<10_000).contains(time) || time >= 20_000 ? nil : 1 }
        let first = try #require(try link.play(for: 60_000).first { $0.time > 20_000 && $0.reported > 0 })
        #expect((18_000...18_300).contains(first.reported))
    }

    @Test func `a machine that returns while no master leads is avoided until a leader has judged it`() throws {
        var link = Link(pings: { time, _ in (5000..<35_000).contains(time) ? nil : 1 }, leaderFrom: 80_000)
        let avoided = try link.play(for: 120_000).filter(\.isSilent).map(\.time)
        #expect((94_500...95_500).contains(try #require(avoided.last)))
        #expect(zip(avoided, avoided.dropFirst()).allSatisfy { $1 - $0 <= 300 })
    }

    @Test func `a machine counts as returned from its first answer until it is silent again`() throws {
        for (length, returned) in [(Int64(9000), []), (15_000, ["w2"]), (25_000, [])] {
            let isDown = { (time: Int64) in (5000..<10_000).contains(time) || time >= 20_000 }
            var link = Link(pings: { time, _ in isDown(time) ? nil : 1 }, leaderFrom: .max)
            _ = try link.play(for: length)
            #expect(link.silence.silent == ["w2"] && link.silence.returned == Set(returned))
        }
    }

    @Test func `a worker that was cut off itself still reports the next loss`() throws {
        let peers = try [2, 3].map {
            WatchedPeer(name: "w\($0)", addresses: [try #require(IPAddress("192.0.2.\($0)"))], kubeletPort: 10250)
        }
        var silence = PeerSilence()
        for (answering, rounds) in [(2, 10), (0, 15), (2, 10), (1, 15)] {
            for _ in 0..<rounds {
                let answers = Set(peers.prefix(answering).flatMap(\.addresses))
                silence.pass(300, peers, answers: answers, connected: [], hasLeader: false)
            }
        }
        #expect(silence.silent == ["w3"] && silence.reported["w3"] ?? 0 >= 4000)
    }

    @Test func `a restarted worker keeps avoiding a silent machine until it answers`() throws {
        var link = Link(pings: { time, _ in time < 5000 ? nil : 1 }, silence: PeerSilence(silent: ["w2"]))
        let rounds = try link.play(for: 10_000)
        #expect(
            rounds.allSatisfy { $0.reported == 0 && ($0.time < 5000 ? $0.isSilent : $0.time < 5900 || !$0.isSilent) })
    }

    @Test func `a Service avoids the endpoints of silent nodes, but never its last ready ones`() throws {
        let endpoints = [
            Sample.endpoint("10.244.2.2", node: "w2"), Sample.endpoint("10.244.3.2", node: "w3"),
            Sample.endpoint("10.244.4.2", node: "w4", ["ready": false])
        ]
        var state = Sample.state(
            [Sample.service("web", ip: "10.96.0.5"), Sample.service("other", ip: "10.96.0.6")],
            [Sample.slice("web", endpoints), Sample.slice("other", [Sample.endpoint("10.244.1.2")])])
        let port = try #require(state.service("default/web")?.ports.first?.key)
        _ = state.takeChanges()
        for (silent, used) in [(["w2"], ["w3"]), (["w2", "w3"], ["w2", "w3"]), ([], ["w2", "w3"])] {
            state.avoid(NodeSuspicion(avoided: Set(silent)))
            #expect(state.takeChanges() == ["default/web"])
            #expect(state.endpoints("default/web", port).filter(\.isReady).map(\.node) == used)
            #expect(state.neededSilentNodes == Set(silent).intersection(used))
        }
    }

    @Test func `silences survive their body, and a bad body is refused`() {
        let many = Dictionary(uniqueKeysWithValues: (100..<300).map { ("w\($0)", Int64($0)) })
        #expect(Silences(Silences(many).body)?.milliseconds == many.filter { $0.value < 200 })
        #expect(Silences(Silences([:]).body)?.milliseconds == [:])
        for text in ["w1", "w1 -1", "w1 1 1", "W! 1", "w1 99999999999999999999"] {
            #expect(Silences(ByteBuffer(string: text)) == nil, "\(text)")
        }
    }

    @Test(.enabled(if: Abilities.canMakeHosts, "needs root"))
    func `the kernel answers a ping, and no other packet counts as an answer`() throws {
        let (near, far) = (try #require(IPAddress("127.0.0.1")), try #require(IPAddress("192.0.2.1")))
        let answers = try EmptyNetwork.run { () -> Set<IPAddress> in
            let pinger = Pinger()
            try Subprocess.run(["ip", "link", "set", "lo", "up"])
            for address in [near, far] { try pinger.ping(address) }
            var found: Set<IPAddress> = []
            try blockUntil("an answer comes") {
                found.formUnion(pinger.answers())
                return !found.isEmpty
            }
            return found
        }
        #expect(answers == [near])
    }
}
