// The one rule for a reserve, whatever it counts and whoever has it: it is low with less than a tenth left, and stays
// so until a fifth is left. Its text names only the total, so the text does not change with the use. No I/O.
import API

/// Something that can be used up, and that no pressure of a node and no quota covers.
package enum Reserve: String, CaseIterable, Sendable {
    case certificate, servingCertificate, connections, descriptors, processes, inodes
    case nodePorts, serviceAddresses, balancerAddresses

    /// The name on the dashboard, and that in a sentence about a machine.
    package var names: (label: String, phrase: String) {
        switch self {
        case .certificate: ("certificate", "the lifetime of its client certificate")
        case .servingCertificate: ("certificate", "the lifetime of its serving certificate")
        case .connections: ("conntrack", "its conntrack table")
        case .descriptors: ("open files", "its limit of open files")
        case .processes: ("threads", "its limit of processes and threads")
        case .inodes: ("inodes", "the inode table of its store's disk")
        case .nodePorts: ("node ports", "the range of node ports")
        case .serviceAddresses: ("Service IPs", "the range of Services' addresses")
        case .balancerAddresses: ("balancer IPs", "the pool of load balancers' addresses")
        }
    }

    func remedy(for program: Remedies.Program, on machine: String) -> String {
        switch self {
        case .certificate, .servingCertificate:
            "let it renew its certificates: kubectl get csr; the worker's log says why a request fails"
        case .connections: "on \(machine): raise the sysctl net.netfilter.nf_conntrack_max"
        case .descriptors: "on \(machine): raise LimitNOFILE of tern-\(program.rawValue), and restart it"
        case .processes: "on \(machine): raise TasksMax of tern-\(program.rawValue), or pids.max of a cgroup above it"
        case .inodes: "on \(machine): df -i shows the disk; delete files that are not the store's"
        case .nodePorts: "delete Services that are not needed, or widen --service-node-port-range with 'tern config'"
        case .serviceAddresses: "delete Services that are not needed, or create a further ServiceCIDR"
        case .balancerAddresses:
            "delete Services of the type LoadBalancer, or widen --load-balancer-addresses with 'tern config'"
        }
    }
}

package struct ReserveLedger: Sendable {
    package struct Level: Hashable, Sendable {
        package private(set) var leftShare: Double
        let used: Int
        let limit: Int
        let total: String

        /// A total of 0 is no limit. `text` says the total with its unit.
        package init(used: Int, of total: Int, _ text: String) {
            (leftShare, self.total) = (total > 0 ? 1 - Double(used) / Double(total) : 1, text)
            (self.used, limit) = (used, total)
        }

        /// A pool of fewer than ten is meant to be full, so it is low only when somebody waits.
        package init(wanted: Int, ofPool total: Int) {
            self.init(used: wanted, of: total, "\(total)")
            if total < 10, wanted <= total { leftShare = 1 }
        }
    }

    /// A reserve of which more than this share is left is not low, whatever it was before.
    package static let recoveredShare: Double = 0.2
    private static let lowShare: Double = 0.1

    private var low: [Reserve: TrialFailure] = [:]
    private var levels: [Reserve: Level] = [:]

    package init() {}

    package var outcome: TrialOutcome { TrialOutcome(Array(low.values)) }

    /// The last measurements, as the dashboard reads them.
    package var readings: [JSON] {
        Reserve.allCases.compactMap { (reserve: Reserve) -> JSON? in
            guard let level = levels[reserve] else { return .none }
            return [
                "name": .string(reserve.names.label), "used": .int(Int64(level.used)),
                "limit": .int(Int64(level.limit)),
                "isLow": .bool(isLow(reserve))
            ] as JSON
        }
    }

    package func isLow(_ reserve: Reserve) -> Bool { low[reserve] != nil }

    package mutating func record(_ reserve: Reserve, _ level: Level) {
        let isLow: Bool = level.leftShare < (isLow(reserve) ? Self.recoveredShare : Self.lowShare)
        levels[reserve] = level
        low[reserve] = isLow ? TrialFailure("\(reserve.names.phrase) (\(level.total)) is nearly used up") : nil
        low[reserve]?.reserve = reserve
    }
}
