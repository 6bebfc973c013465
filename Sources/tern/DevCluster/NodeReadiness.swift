// Decides whether a node is Ready according to its current worker process. The Ready condition alone is not enough,
// because the API keeps a node's last report even if the machine has crashed since.
import API
import Glibc
import NodeSetup
import System

/// Seconds since the epoch, as in the API's times.
typealias WallTime = Int64

enum NodeReadiness {
    /// Whether a node has reported Ready since its process started at `processStartedAt`, and has given a sign of
    /// life since `waitStart`. `reports` are the times of the last signs.
    static func isReady(_ node: JSON, reports: [Double], since waitStart: WallTime, processStartedAt: WallTime) -> Bool
    {
        let condition = node["status", "conditions"]?.elements.first { $0["type"]?.string == "Ready" }
        guard condition?["status"]?.string == "True", let reportedAt = seconds(condition?["lastHeartbeatTime"]),
            let heardAt = reports.max()
        else { return false }
        return reportedAt >= processStartedAt && heardAt >= Double(waitStart)
    }

    private static func seconds(_ time: JSON?) -> WallTime? {
        time?.string.flatMap { Timestamp.parse($0) }.map { WallTime($0) }
    }

    static var now: WallTime { WallTime(Timestamp.nowSeconds()) }

    /// When a process was started, from its ticks since boot; nil when it does not run.
    static func startTime(of pid: pid_t) -> WallTime? {
        guard let ticks = TrackedProcess.startTime(of: pid).flatMap(Double.init) else { return nil }
        let bootTime = Timestamp.nowSeconds() - Double(Clock.sinceBoot()) / 1e9
        let ticksPerSecond = Double(max(1, sysconf(Int32(_SC_CLK_TCK))))
        return WallTime(bootTime + ticks / ticksPerSecond)
    }
}
