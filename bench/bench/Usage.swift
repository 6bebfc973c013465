// The CPU time of the servers, of the load and of the machine, read at one moment or summed over a span.
import Glibc
import System

/// Seconds of the clock, and of CPU time.
struct Usage {
    var seconds = Clock.seconds()
    var servers: Double
    var own: Double
    var machine = Proc.busySeconds()

    /// `load`: the process that sends the requests.
    init(_ pids: [pid_t], load: pid_t = getpid()) {
        own = Proc.cpuSeconds(load)
        servers = pids.reduce(0) { $0 + Proc.cpuSeconds($1) }
    }

    func since(_ earlier: Usage) -> Usage {
        var used = self
        used.seconds -= earlier.seconds
        used.servers -= earlier.servers
        used.own -= earlier.own
        used.machine -= earlier.machine
        return used
    }

    var otherCores: Double { max(0, machine - servers - own) / seconds }

    var cores: String {
        let parts = [servers / seconds, own / seconds, otherCores].map { Report.number($0, 2) }
        return "cores: masters \(parts[0]), load \(parts[1]), other \(parts[2])"
    }
}
