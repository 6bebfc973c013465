// The faults of `tern test` and `tern fault`: those of hosts, as `chaos` names them, and those of the API. No I/O.
import ChaosCore
import System

/// Why a test cannot begin or go on. It is never a verdict on the tested program.
package struct TestObstacle: Error, Equatable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

/// A fault that only the tested user meets; its raw value is its name on the command line.
package enum APIFault: String, CaseIterable, Sendable {
    case lostReply = "lost-reply"
    case conflict, throttle, stale, expire, outage, crash

    /// Clients double their pause after each failure, so more failures in a row would stall a correct one for minutes.
    static let requestsMax: Int = 8

    package var summary: String {
        switch self {
        case .lostReply: "writes are committed, and their replies are lost"
        case .conflict: "another client changes objects just before their updates"
        case .throttle: "requests are refused with 429"
        case .stale: "watch events arrive 3 to 4 s late"
        case .expire: "watches miss events, and then end with 410"
        case .outage: "every request gets 503, and a rival takes an expired Lease"
        case .crash: "the operator is killed after a write, before the reply"
        }
    }

    /// A correct client finishes its work while the fault lasts.
    var allowsProgress: Bool { [.lostReply, .conflict, .throttle, .stale].contains(self) }
}

/// A fault with its place and length: `kill@leader`, `outage:1m`, `crash@3`.
package struct TestFault: Hashable, Sendable, CustomStringConvertible {
    package enum Kind: Hashable, Sendable {
        case host(FaultChoice)
        /// `write` is the number of the write at which it begins; nil leaves that to the plan.
        case api(APIFault, write: Int?)
    }

    /// The other kinds need the disks and wires of `chaos`.
    package static let hostKinds: [FaultKind] = [.kill, .pause, .restart, .leadership, .partition, .isolate]
    package private(set) var kind: Kind
    private var chosenMilliseconds: Int?

    init(_ kind: Kind) { self.kind = kind }

    package init(_ text: String, hosts: [String]) throws(TestObstacle) {
        let parts = text.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
        kind = try Self.kind(parts[0], hosts: hosts)
        guard parts.count == 2 else { return }
        guard let length = GoDuration.milliseconds(String(parts[1])), (1...3_600_000).contains(length) else {
            throw TestObstacle("the length of '\(parts[0])' must be from 1ms to 1h, such as 15s")
        }
        chosenMilliseconds = Int(length)
    }

    private static func kind(_ text: Substring, hosts: [String]) throws(TestObstacle) -> Kind {
        let parts = text.split(separator: "@", maxSplits: 1, omittingEmptySubsequences: false)
        if let fault = APIFault(rawValue: String(parts[0])) {
            guard parts.count == 2 else { return .api(fault, write: nil) }
            guard let write = Int(parts[1]), write > 0 else {
                throw TestObstacle("'\(text)' needs the number of a write, as in \(fault.rawValue)@3")
            }
            return .api(fault, write: write)
        }
        guard let kind = FaultKind(rawValue: String(parts[0])), hostKinds.contains(kind) else {
            let names = hostKinds.map(\.rawValue) + APIFault.allCases.map(\.rawValue)
            throw TestObstacle("'\(parts[0])' is none of the faults \(names.joined(separator: ", "))")
        }
        guard let choice = FaultChoice(text, hosts: hosts), choice.target != .role(.balancer) else {
            let roles = kind.roles.filter { $0 != .balancer }.map(\.rawValue)
            let names = roles + hosts.filter { FaultChoice("\(kind.rawValue)@\($0)", hosts: hosts) != nil }
            throw TestObstacle("'\(text)' must name one of \(names.joined(separator: ", "))")
        }
        return .host(choice)
    }

    /// By default a node is away until its replicas are replaced, and the API for two Leases of client-go.
    package var milliseconds: Int {
        if let chosenMilliseconds { return chosenMilliseconds }
        switch kind {
        case .host(let choice): return !choice.kind.stopsHost ? 0 : choice.touchesWorkers ? 25_000 : 5000
        case .api(.crash, _): return 500
        case .api(.expire, _): return 3000
        case .api: return 30_000
        }
    }

    var api: APIFault? { if case .api(let fault, _) = kind { fault } else { nil } }

    func beginning(at write: Int) -> TestFault {
        var fault = self
        if let api { fault.kind = .api(api, write: write) }
        return fault
    }

    package var description: String {
        let length = chosenMilliseconds.map { $0.isMultiple(of: 1000) ? ":\($0 / 1000)s" : ":\($0)ms" } ?? ""
        switch kind {
        case .host(let choice): return "\(choice)\(length)"
        case .api(let fault, let write): return fault.rawValue + (write.map { "@\($0)" } ?? "") + length
        }
    }
}
