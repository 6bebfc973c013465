// The order of the times of a failover, with the default flags and with others.
import Controllers
import KVCore
import Polling
import Raft
import Testing

struct FailoverTimesTests {
    private typealias Heartbeat = FailoverTimes.Heartbeat
    private typealias Ping = FailoverTimes.Ping
    private typealias Fencing = FailoverTimes.Fencing
    private typealias Balancer = FailoverTimes.Balancer
    private typealias Address = FailoverTimes.Address

    private let election: Int64 = Int64(RaftSettings().electionTicksMax) * ReplicaLimits().tickMilliseconds

    private func rises(_ times: Int64...) -> Bool { zip(times, times.dropFirst()).allSatisfy { $0 < $1 } }

    @Test func `the default flags give the times that users rely on`() {
        let times = NodeLifecycleOptions().times
        #expect(
            [Heartbeat.interval, times.late, times.confirmingSilence, times.gracePeriod] == [2000, 3000, 4000, 8000])
        #expect(times.flap == 2000..<18_000)
        #expect([Fencing.permit, Fencing.wait, Fencing.contactMax + Fencing.wait] == [20_000, 33_000, 39_000])
    }

    @Test(arguments: [Int64(7000), 8000, 20_000, 50_000, 100_000])
    func `a dead machine is avoided, late, confirmed, lost and evicted in this order`(gracePeriod: Int64) {
        var options = NodeLifecycleOptions()
        options.gracePeriodMilliseconds = gracePeriod
        let times = options.times
        #expect(rises(Ping.missed, Ping.silent, Heartbeat.interval, times.late, times.confirmingSilence))
        #expect(rises(times.confirmingSilence, times.gracePeriod, times.flap.upperBound, Ping.reportedMax))
        #expect(rises(Ping.reportedMax, FailoverTimes.toleration))
        #expect(times.flap.contains(times.confirmingSilence))
        #expect(rises(Heartbeat.monitorPeriod, times.leaderStall))
        #expect(rises(Heartbeat.interval, times.gracePeriod - times.inheritedSilenceMax))
    }

    @Test(arguments: [Int64(1), 1000, 4000, 600_000])
    func `with any grace period a punctual heartbeat is not late`(gracePeriod: Int64) {
        let times = FailoverTimes(gracePeriod: gracePeriod)
        #expect(rises(Heartbeat.interval, min(times.late, times.waveSilence)) && !times.flap.isEmpty)
    }

    @Test func `the loss of the leader costs a worker no heartbeat`() {
        let silence = Balancer.probeTimeout * Int64(Balancer.probeFailuresMax)
        #expect(rises(2 * election, Heartbeat.relayPatience, Heartbeat.relayMax, Heartbeat.interval))
        #expect(rises(Balancer.silenceMax + silence + Balancer.connectTimeout + election, Heartbeat.interval))
        #expect(rises(Ping.reportInterval + election, Ping.reportAgeMax, Ping.leaderWait))
        #expect(rises(election + FailoverTimes().gracePeriod + Heartbeat.monitorPeriod, Ping.judgementWait))
    }

    @Test func `a cut-off worker has time to ask its witnesses, and stops its pods before they move`() {
        #expect(rises(Heartbeat.missed, Fencing.contactMax, Fencing.permit / 2))
        #expect(rises(Fencing.permit, Fencing.window, Fencing.permit + 2 * Fencing.watchdog, Fencing.wait))
        #expect(rises(Fencing.wait, FailoverTimes.toleration))
    }

    @Test func `an address outlasts lost beacons and an election, and moves before its node is late`() {
        #expect(rises(3 * Address.beaconInterval, Address.peerTimeout, Address.contestTimeout, Address.stepAside))
        #expect(rises(election, Address.offer, Address.offer + Address.peerTimeout, Address.lifetime))
        #expect(rises(Address.peerTimeout, Heartbeat.missed))
    }

    @Test func `a worker uses the defaults unless the master names a plausible grace period`() {
        #expect(FailoverTimes(announced: 50_000).flap.upperBound == 60_000)
        for announced in [nil, 0, -1, Int64.max] { #expect(FailoverTimes(announced: announced) == FailoverTimes()) }
    }
}
