// The timings of elections as operators set them, in milliseconds, for slow networks and machines. All other timings
// follow from these two.
import KVCore
import Raft

extension ReplicaConfiguration {
    /// The minimum election timeout. A restarted member honours lease-read promises of this length, whatever its
    /// settings were before (`PromiseMark`). A killed leader is detected sooner anyway, by its closed connections.
    package static let electionMillisecondsMin = 150
    package static let electionMillisecondsMax = 50_000
    /// A follower misses at least this many heartbeats before it campaigns.
    private static let heartbeatsMin = 3

    /// Sets the heartbeat interval and the election timeout. Followers that hear no heartbeat for one to two timeouts
    /// elect another leader. A nil value is derived from the other one.
    package mutating func useTimings(
        heartbeatMilliseconds: Int?, electionMilliseconds: Int?
    ) throws(ConfigurationError) {
        let defaultHeartbeat = Int(tickMilliseconds) * raft.heartbeatTicks
        let longestHeartbeat = max(1, (electionMilliseconds ?? .max) / Self.heartbeatsMin)
        let heartbeat = heartbeatMilliseconds ?? min(defaultHeartbeat, longestHeartbeat)
        guard (1...Self.electionMillisecondsMax / Self.heartbeatsMin).contains(heartbeat) else {
            throw ConfigurationError("a heartbeat interval of \(heartbeat) ms is not possible")
        }
        let election = electionMilliseconds ?? heartbeat * Self.heartbeatsMin
        guard (heartbeat * Self.heartbeatsMin...Self.electionMillisecondsMax).contains(election) else {
            throw ConfigurationError(
                "an election time-out of \(election) ms is not possible: it is \(Self.heartbeatsMin) heartbeat "
                    + "intervals (\(heartbeat) ms) or more, and at most \(Self.electionMillisecondsMax) ms")
        }
        setTicks(heartbeat: heartbeat, election: max(election, Self.electionMillisecondsMin))
    }

    private mutating func setTicks(heartbeat: Int, election: Int) {
        let defaults = RaftSettings()
        raft.heartbeatTicks = max(1, heartbeat / Int(tickMilliseconds))
        raft.electionTicksMin = election / Int(tickMilliseconds)
        raft.electionTicksMax = 2 * raft.electionTicksMin
        // A leader whose save takes this long hands over leadership. The limit keeps its default ratio to the timeout.
        raft.saveStallTicks = raft.electionTicksMax * defaults.saveStallTicks / defaults.electionTicksMax
        // Lets requests wait for a leader long enough to survive an election.
        holdMilliseconds = min(ReplicaLimits().requestTimeoutMilliseconds, max(holdMilliseconds, Int64(3 * election)))
    }
}
