// Asks the masters for the cluster's turn. Any master serves it, and each request may be repeated.
import API
import APIClient
import Glibc
import Health
import NIOCore
import NetHTTP
import NetPKI
import NodeSetup
import Operations
import Polling
import Program
import System
import Turns

struct TurnClient: TurnCounter {
    /// A single master serves nothing while it restarts.
    private static let outageSeconds: Int = 30

    private let identity: String
    /// The APIs of all masters.
    private let servers: [String]

    init(_ machines: ClusterMachines) async throws {
        let connection = machines.connection
        let listed = try await Wait(seconds: Self.outageSeconds).showing("a master answers").insist {
            try await connection.settings().masters
        }
        (identity, servers) = (
            machines.identity, connection.servers + listed.filter { !connection.servers.contains($0) }
        )
    }

    func ask(_ request: TurnRequest) async throws -> Bool {
        try await send("POST", Turn.path, request.tree, isPatient: request.claim != .renew)["pauses"] == true
    }

    func release(_ id: String) async throws {
        _ = try await send("DELETE", "\(Turn.path)?id=\(id)", .none, isPatient: true)
    }

    private func send(_ method: String, _ target: String, _ body: JSON?, isPatient: Bool) async throws -> JSON {
        try await Wait(seconds: isPatient ? Self.outageSeconds : 0).insist(while: { $0 is StatusError }) {
            var failure: StatusError = Status.serviceUnavailable("no master is known")
            for server in servers {
                do {
                    // The keys are read for each request, because `tern keys` changes them.
                    return try await ClusterConnection(identity: identity, servers: [server], timeout: .seconds(8))
                        .closing {
                            try await $0.turn(method, target, body)
                        }
                } catch let error as StatusError { failure = error }
            }
            throw failure
        }
    }
}

extension ClusterConnection {
    /// Throws a `TurnRequest.Refusal`, or the status of any other failure.
    func turn(_ method: String, _ target: String, _ body: JSON? = .none) async throws -> JSON {
        let response = try await client.raw(method, target, body: ByteBuffer(bytes: body?.serialized() ?? []))
        let tree = Result { try JSON.parse(Array(response.body.readableBytesView)) }.success
        if response.status == 200, let tree { return tree }
        if let refusal = tree.flatMap({ TurnRequest.Refusal($0) }) { throw refusal }
        let fallback = "the master answers \(response.status)"
        throw Status.failure(
            Status.reason(of: response.status), tree?["message"]?.string ?? fallback, code: response.status)
    }
}

extension ClusterMachines {
    /// Runs `body` with the cluster's turn, also if the terminal goes away. It takes over from an ended command of the
    /// same purpose and key, and from any work that `replaces` names.
    func holdTurn<Value>(
        _ purpose: Turn.Purpose, reason: String, record: [String: String] = [:],
        replacing replaces: (Turn) -> Bool = { _ in false },
        _ body: (Rollout) async throws -> Value
    ) async throws -> Value {
        var turn = Turn(id: String(UInt64.random(in: 0 ... .max), radix: 16), purpose, reason: reason)
        turn.holder = String(try Files.text("/proc/sys/kernel/hostname").dropLast())
        turn.record = record.merging(["process": Turn.process(getpid()), "pid": "\(getpid())"]) { $1 }
        for number in [SIGHUP, SIGPIPE] { signal(number, SIG_IGN) }
        let rollout = Rollout(turn, counter: try await TurnClient(self)) { printLine($0) }
        return try await rollout.hold(
            takingOver: { stored, isOverdue in
                let isSameWork = stored.purpose == purpose && stored.record["key"] == record["key"]
                return replaces(stored) || (isSameWork && (isOverdue || stored.hasEndedHere))
            }, body)
    }
}

extension Turn {
    /// The place of a process, and after a space the time of its start.
    fileprivate static func process(_ pid: pid_t) -> String {
        let names = ["hostname", "random/boot_id"].map { name in
            Result { try Files.text("/proc/sys/kernel/\(name)") }.success ?? ""
        }
        let place = (names + [Files.readLink("/proc/self/ns/pid") ?? ""]).joined().filter { !$0.isWhitespace }
        return "\(place) \(TrackedProcess.startTime(of: pid) ?? "")"
    }

    /// Whether the holding command ran on this machine, and runs no more.
    var hasEndedHere: Bool {
        guard let recorded = record["process"], let pid = record["pid"].flatMap({ pid_t($0) }) else { return false }
        let present = Self.process(pid)
        return present != recorded && present.prefix { $0 != " " } == recorded.prefix { $0 != " " }
    }
}
