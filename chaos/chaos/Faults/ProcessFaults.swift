// Faults of processes: a host's, its container runtime's, the balancer's; and a change of leadership without any fault.
import ChaosCore
import Glibc
import System

/// Kills every process; the disk keeps what was written.
struct Kill: Fault {
    let site: FaultSite
    init(_ site: FaultSite) { self.site = site }

    func strike() async throws {
        try await site.each { host in
            if host == DevelopmentCluster.balancer {
                try site.cluster.signalBalancer(SIGKILL)
            } else {
                try await site.cluster.tern("kill", host)
            }
        }
    }

    func heal() async throws {
        try await site.each { host in
            if host == DevelopmentCluster.balancer {
                try await site.cluster.tern("up", timeoutSeconds: 180)
            } else {
                try await site.cluster.start(host)
            }
        }
    }
}

/// Freezes every process; the kernel still answers for the host.
struct Pause: Fault {
    let site: FaultSite
    init(_ site: FaultSite) { self.site = site }

    func strike() async throws {
        try await site.each { host in
            if host == DevelopmentCluster.balancer { return try site.cluster.signalBalancer(SIGSTOP) }
            try await site.cluster.tern("pause", host)
        }
    }

    func heal() async throws {
        try await site.each { host in
            if host == DevelopmentCluster.balancer { return try site.cluster.signalBalancer(SIGCONT) }
            try await site.cluster.tern("resume", host)
        }
    }
}

/// Asks `tern master` or `tern worker` to end in order; the host starts it again by itself.
struct Restart: Fault {
    let site: FaultSite
    init(_ site: FaultSite) { self.site = site }

    func strike() async throws {
        try await site.each { host in try await site.cluster.shell(on: host, signalScript("tern", "TERM")) }
    }

    func heal() async throws {}
}

/// Kills containerd of a worker; containers go on without it.
struct RuntimeKill: Fault {
    let site: FaultSite
    init(_ site: FaultSite) { self.site = site }

    func strike() async throws {
        try await site.each { host in try await site.cluster.shell(on: host, signalScript("containerd", "KILL")) }
    }

    func heal() async throws {}
}

/// Has the leader hand over to another master.
struct LeadershipMove: Fault {
    let site: FaultSite
    init(_ site: FaultSite) { self.site = site }

    /// Another fault may just have ended the leader: again until there is one.
    func strike() async throws {
        var last = ""
        for _ in 0..<50 {
            let result = try await site.cluster.attempt([site.cluster.binary, "member", "transfer"])
            if result.status == 0 { return }
            last = result.output
            try await Task.sleep(for: .milliseconds(200))
        }
        throw ChaosError("leadership does not move: \(last)")
    }

    func heal() async throws {}
}

/// Signals the processes with this name inside a host, where no other host's processes are seen.
func signalScript(_ name: String, _ signal: String) -> String {
    """
    found=; for p in /proc/[0-9]*; do
      [ "$(cat $p/comm 2>/dev/null)" = \(name) ] && kill -\(signal) ${p#/proc/} && found=1
    done; [ -n "$found" ]
    """
}

extension DevelopmentCluster {
    func signalBalancer(_ signal: Int32) throws {
        let text = try Files.text("\(folder)/.tern/run/\(Self.balancer).pid")
        guard let pid = pid_t(text.prefix { $0.isNumber }), pid > 1, Glibc.kill(pid, signal) == 0 else {
            throw ChaosError("the balancer does not run")
        }
    }
}
