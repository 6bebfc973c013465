// Measures what a master can run out of besides bytes, and what the cluster's Services can. A hung disk blocks the
// measurement of its inodes, so that has a thread of its own, and readers get the last result.
import API
import Glibc
import Health
import KVCore
import Kinds
import Logging
import NIOPosix
import Objects
import Synchronization
import System

final class MasterReserves: Sendable {
    private struct State {
        var own: ReserveLedger = ReserveLedger()
        var ranges: ReserveLedger = ReserveLedger()
        var isMeasuringDisk: Bool = false
        var limits: ProcessLimits?
        var lastError: FileError?
    }

    private let storeDirectory: String
    private let services: ServiceNetwork
    private let logger: Logger
    private let state: Mutex<State> = Mutex(State())

    init(storeDirectory: String, services: ServiceNetwork, logger: Logger) {
        (self.storeDirectory, self.services, self.logger) = (storeDirectory, services, logger)
    }

    var low: (own: [TrialFailure], ranges: [TrialFailure]) {
        state.withLock { ($0.own.outcome.failures, $0.ranges.outcome.failures) }
    }

    var readings: [JSON] { state.withLock { $0.own.readings + $0.ranges.readings } }

    /// `balancers` is nil without a pool of addresses.
    func measure(_ view: KVView, balancers: ReserveLedger.Level?) {
        let (ports, addresses) = (nodePorts(view), serviceAddresses(view))
        let isDiskDue: Bool = state.withLock { state in
            state.ranges.record(.nodePorts, ports)
            state.ranges.record(.serviceAddresses, addresses)
            if let balancers { state.ranges.record(.balancerAddresses, balancers) }
            do throws(FileError) {
                let limits: ProcessLimits = if let known = state.limits { known } else { try ProcessLimits() }
                state.limits = limits
                state.own.record(.descriptors, try limits.descriptors)
                state.own.record(.processes, try limits.processes)
            } catch { report(error, &state) }
            return !exchange(&state.isMeasuringDisk, with: true)
        }
        if isDiskDue { NIOThreadPool.singleton.submit { [self] _ in measureInodes() } }
    }

    /// A measurement that fails changes nothing.
    private func report(_ error: FileError, _ state: inout State) {
        if error != exchange(&state.lastError, with: error) { logger.warning("cannot measure a reserve: \(error)") }
    }

    /// A file system without a limit has no inodes at all.
    private func measureInodes() {
        var disk = statvfs()
        let error: FileError? = statvfs(storeDirectory, &disk) == 0 ? nil : FileError("measure", storeDirectory)
        let (total, free): (Int, Int) = (Int(clamping: disk.f_files), Int(clamping: disk.f_ffree))
        state.withLock { state in
            state.isMeasuringDisk = false
            if let error { return report(error, &state) }
            state.own.record(.inodes, ReserveLedger.Level(used: total - free, of: total, "\(total) inodes"))
        }
    }

    /// Counting is cheap but counts too much, so the records are read only if the count is high.
    private func level(count: Int, of total: Int, _ exact: () -> (used: Int, total: Int)) -> ReserveLedger.Level {
        let bound = ReserveLedger.Level(used: count, of: total, "\(total)")
        if bound.leftShare >= ReserveLedger.recoveredShare { return bound }
        let (used, total): (Int, Int) = exact()
        return ReserveLedger.Level(used: used, of: total, "\(total)")
    }

    private func nodePorts(_ view: KVView) -> ReserveLedger.Level {
        let total: Int = services.nodePorts.count
        return level(count: view.count(ServiceNetwork.portRecords), of: total) {
            (services.usedNodePorts(in: view), total)
        }
    }

    /// IPv6 ranges are too large to run out.
    private func serviceAddresses(_ view: KVView) -> ReserveLedger.Level {
        let configured: [CIDR] = services.ranges.filter(\.isV4)
        func size(_ ranges: some Sequence<CIDR>) -> Int { ranges.reduce(0) { $0 + Int(clamping: $1.size) } }
        return level(count: view.count(ServiceNetwork.addressRecords), of: size(configured)) {
            var ranges: Set<CIDR> = Set(configured)
            view.forEach(.prefix(Key(StoreKey.prefix(.serviceCIDRs)))) { (stored: KeyValue) -> Bool in
                let tree: JSON? = StoredObject(stored.value, revision: stored.modRevision)?.tree(
                    GroupVersionKind("networking.k8s.io", "v1", "ServiceCIDR"))
                ranges.formUnion((tree?["spec", "cidrs"]?.elements ?? []).compactMap { CIDR($0.string ?? "") })
                return true
            }
            return (services.usedIPv4Addresses(in: view), size(ranges.filter(\.isV4)))
        }
    }
}
