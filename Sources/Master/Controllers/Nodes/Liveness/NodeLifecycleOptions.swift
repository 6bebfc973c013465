// The settings of the node controller.
import Polling

/// Upstream's settings, with Tern's defaults.
package struct NodeLifecycleOptions: Sendable, Hashable {
    /// `--node-monitor-period`.
    package var monitorPeriodMilliseconds: Int64 = FailoverTimes.Heartbeat.monitorPeriod
    /// `--node-monitor-grace-period`.
    package var gracePeriodMilliseconds: Int64 = FailoverTimes().gracePeriod
    /// `--node-startup-grace-period`: for nodes that have never posted a status.
    package var startupGracePeriodMilliseconds: Int64 = FailoverTimes.Heartbeat.startupGracePeriod
    /// For so long after this master's start, a node that it has not heard from may be booting, and keeps its pods.
    package var bootMilliseconds: Int64 = 0
    /// `--node-eviction-rate`: the number of nodes per second, in each zone, whose pods are evicted.
    package var evictionsPerSecond = 0.1
    /// `--secondary-node-eviction-rate`: the eviction rate in a large zone that is partly disrupted.
    package var secondaryEvictionsPerSecond = 0.01
    /// `--unhealthy-zone-threshold`: the fraction of unready nodes at which a zone counts as partly disrupted.
    package var unhealthyZoneThreshold = 0.55
    /// `--large-cluster-size-threshold`: a partly disrupted zone with at most this many nodes evicts nothing.
    package var largeClusterNodes = 50

    package init() {}

    package var times: FailoverTimes { FailoverTimes(gracePeriod: gracePeriodMilliseconds) }
}
