// The process behind `tern dev hold` (decision 0088). It begins one fault, or prepares the masters for faults, and
// undoes that when the time is up, when its command has ended in any way, or at SIGTERM.
import ChaosCore
import LocalHosts
import Polling
import Program
import System

package struct FaultKeeper {
    /// The keeper looks for its end so often.
    static let pauseMilliseconds: Int = 20
    private let cluster: Cluster
    private let line: KeeperLine = KeeperLine()

    package init(_ layout: Layout) { cluster = Cluster(layout: layout) }

    /// `text` is one fault on one host. With `prepares`, it lists the faults for which the masters are prepared.
    package func run(_ text: String, prepares: Bool, seed: UInt64) async throws {
        Signals.installHandlers()
        do {
            try cluster.layout.requireRights("to inject faults into hosts")
            let place: FaultPlace = cluster.layout.isOnLoopback ? .loopback : .chaos
            let groups = try FaultGroup.list(text, on: cluster.layout.faultHosts, at: place)
            if prepares {
                try await prepare(for: Set(groups.flatMap(\.choices).map(\.kind)))
            } else {
                try await hold(groups[0].parts[0], seed: seed)
            }
            line.tell(.healed)
        } catch {
            line.tell(.failed("\(error)"))
            throw error
        }
    }

    private func hold(_ fault: TimedFault, seed: UInt64) async throws {
        let host: Host? = fault.choice.flatMap(cluster.layout.host(of:))
        guard let choice = fault.choice, host != nil || choice.kind == .leadership || choice.role == .balancer else {
            throw CommandFailure("\(fault) names no host")
        }
        let claim = try FaultClaim(cluster, for: choice)
        guard try claim.take() else { throw CommandFailure("such a fault acts there already") }
        defer { withExtendedLifetime(claim) {} }
        try claim.healLeftover()
        // Healing must not start a host that somebody else has stopped.
        if let host, choice.kind.needsRunningHost, HostProcess(layout: cluster.layout, host: host).pid == nil {
            throw CommandFailure("\(host.name) does not run")
        }
        let injection = FaultSite.injection(fault, cluster, seed: seed)
        try claim.record(fault)
        var failures: [String] = []
        do {
            try await injection.strike()
            try last(milliseconds: fault.chosenMilliseconds, sustain: injection.sustain)
            if Signals.haveArrived {
                failures.append("another command has ended it, such as 'tern down' or 'tern heal'")
            }
        } catch { failures.append("\(error)") }
        do {
            try injection.heal()
            try claim.record(nil)
        } catch { failures.append("it has not healed: \(error)") }
        guard failures.isEmpty else { throw CommandFailure(failures.joined(separator: "; ")) }
    }

    private func prepare(for kinds: Set<FaultKind>) async throws {
        let masters = PreparedMasters(cluster: cluster)
        let claim = try masters.claim()
        guard try claim.take() else {
            throw CommandFailure("another command injects faults into their disks or clocks; join such faults with '+'")
        }
        defer { withExtendedLifetime(claim) {} }
        try await masters.restoreInTurn()
        do {
            try await masters.prepare(for: kinds) { isOver }
            try last(milliseconds: nil) {}
        } catch {
            try await masters.restoreInTurn()
            throw error
        }
        try await masters.restoreInTurn()
    }

    private var isOver: Bool { line.isClosed || Signals.haveArrived }

    private func last(milliseconds: Int?, sustain: () throws -> Void) throws {
        line.tell(.acts)
        let length: Duration = .milliseconds(milliseconds ?? .max)
        _ = try Wait(length, every: .milliseconds(Self.pauseMilliseconds)).blocking {
            if isOver { return true }
            try sustain()
            return false
        }
    }
}

extension FaultKind {
    fileprivate var needsRunningHost: Bool {
        actsInside || [.kill, .power, .pause, .corrupt, .certificate, .member].contains(self)
    }
}

extension Cluster {
    /// Ends every fault, and restores masters whose preparation has lost its keeper. `isStopping` ends that keeper too.
    func endFaults(isStopping: Bool = false) throws {
        guard !layout.isCopy, Files.exists(layout.faults) else { return }
        try FaultClaim.endAll(self)
        let masters = PreparedMasters(cluster: self)
        let claim = try masters.claim()
        defer { withExtendedLifetime(claim) {} }
        if isStopping { try claim.takeOver() }
        if claim.lock() { try masters.restoreAtOnce() }
    }
}
