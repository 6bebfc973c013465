// The requests that faults send to single masters of a development cluster. The clients' thread is in the switch's
// network, so the process itself can stay in the machine's.
import API
import APIClient
import Identity
import Logging
import Machine
import NIOCore
import NIOPosix
import NetHTTP
import NetPKI
import Polling
import Program

struct MasterCalls: Sendable {
    private static let patience: Wait = Wait(seconds: 120, every: .milliseconds(100))
    private let layout: Layout
    private let tls: ClientTLS
    private let group: MultiThreadedEventLoopGroup

    init(_ layout: Layout) throws {
        (self.layout, group) = (layout, try layout.switchGroup())
        tls = try ClusterIdentity(directory: layout.pki).administratorTLS()
    }

    /// The leader as soon as there is one.
    func leader() async throws -> Host {
        try await inTurn("no master leads") { master in
            guard try JSON.parse(try await ask(master, "GET", "/tern/status"))["role"] == "leader" else {
                throw CommandFailure("\(master.name) does not")
            }
            return master
        }
    }

    /// Another fault may just have ended the leader, and a successor on a busy machine can miss its turn.
    func moveLeadership() async throws {
        let first: Host = try await leader()
        try await Self.patience.insist {
            if try await leader() == first { try await ask(first, "POST", "/tern/transfer") }
        }
    }

    func cutOff(_ master: Host, seconds: Int) async throws {
        try await ask(master, "POST", "/tern/machine/cut-off?seconds=\(seconds)")
        // The master acts 200 ms after its answer.
        try await Task.sleep(for: .milliseconds(300))
    }

    func nodeCount() async throws -> Int {
        try await inTurn("the nodes are not listed") {
            try JSON.parse(try await ask($0, "GET", "/api/v1/nodes"))["items"]?.elements.count ?? 0
        }
    }

    func waitUntilReady(_ master: Host) async throws {
        let process = HostProcess(layout: layout, host: master)
        do {
            try await Self.patience.showing("\(master.name) is ready").insist(while: { _ in process.pid != nil }) {
                _ = try await ask(master, "GET", "/readyz")
            }
        } catch  where !Task.isCancelled {
            throw CommandFailure("\(master.name) is not ready: \(error); see \(layout.log(master.name))")
        }
    }

    private func inTurn<Value>(_ failure: String, _ attempt: (Host) async throws -> Value) async throws -> Value {
        var turn = 0
        do {
            return try await Self.patience.insist {
                defer { turn += 1 }
                return try await attempt(layout.masters[turn % layout.masters.count])
            }
        } catch  where !Task.isCancelled { throw CommandFailure("\(failure): \(error)") }
    }

    @discardableResult
    private func ask(_ master: Host, _ method: String, _ target: String) async throws -> String {
        var configuration = RESTClientConfiguration(
            servers: ["https://\(master.address.bracketed):\(layout.apiPort)"], tls: tls)
        configuration.timeout = .seconds(5)
        let logger = Logger(label: "tern.fault") { _ in SwiftLogNoOpLogHandler() }
        let client = try RESTClient(configuration, group: group, logger: logger)
        defer { Task { await client.shutdown() } }
        let response = try await client.raw(method, target)
        let text = String(buffer: response.body)
        guard response.status == 200 else {
            throw CommandFailure("\(master.name) answers \(response.status): \(text.prefix(500))")
        }
        return text
    }
}
