// Strikes hosts with a fault and heals them, in a test's cluster and in a development cluster alike.
import API
import APIClient
import ChaosCore
import Logging
import NIOCore
import NIOPosix
import NetBalancer
import NetHTTP
import NetPKI

package enum HostAction: Sendable { case start, kill, freeze, thaw, restart, unplug, plug }

/// The border to the processes of a cluster.
package protocol ClusterHosts: Sendable {
    /// The API of each master, in the order of their names.
    var servers: [Backend] { get }
    /// Returns once the action has taken effect.
    func perform(_ action: HostAction, on host: String) async throws
}

package struct HostFaults: Sendable {
    private let hosts: any ClusterHosts
    private let targets: FaultTargets
    private let masters: [(name: String, client: RESTClient)]

    /// `tls` has an administrator's certificate.
    package init(_ hosts: any ClusterHosts, _ targets: FaultTargets, tls: ClientTLS) throws {
        (self.hosts, self.targets) = (hosts, targets)
        masters = try zip(targets.masters, hosts.servers).map { ($0, try RESTClient(server: $1, tls, seconds: 5)) }
    }

    func shutdown() async { for master in masters { await master.client.shutdown() } }

    /// Calls `struck` once the fault acts, and returns when its masters are ready again. It heals the hosts also when
    /// it fails or is cancelled.
    package func strike(
        _ choice: FaultChoice, milliseconds: Int, seed: UInt64, struck: ([String]) -> Void
    ) async throws {
        let needsLeader = [.role(.leader), .role(.follower)].contains(choice.target)
        let names = targets.hosts(choice.target, leader: needsLeader ? try await leader() : nil, seed: seed)
        var failure: (any Error)?
        var begun: [String] = []
        do {
            for name in names {
                try await begin(choice.kind, on: name, milliseconds: milliseconds)
                begun.append(name)
            }
            struck(names)
            try await Task.sleep(for: .milliseconds(milliseconds))
        } catch { failure = error }
        if let cure = Self.actions[choice.kind]?.cure {
            for name in begun { try await hosts.perform(cure, on: name) }
        }
        if let failure { throw failure }
        try await waitUntilReady(names)
    }

    private static let actions: [FaultKind: (harm: HostAction, cure: HostAction?)] = [
        .kill: (.kill, .start), .pause: (.freeze, .thaw), .isolate: (.unplug, .plug), .restart: (.restart, nil)
    ]

    private func begin(_ kind: FaultKind, on name: String, milliseconds: Int) async throws {
        if let harm = Self.actions[kind]?.harm { return try await hosts.perform(harm, on: name) }
        if kind == .leadership {
            return try await insist("the leadership does not move") {
                if try await leader() == name { try await ask(name, "POST", "/tern/transfer") }
            }
        }
        precondition(kind == .partition, "\(kind)")
        try await ask(name, "POST", "/tern/machine/cut-off?seconds=\((milliseconds + 999) / 1000)")
        // The master acts 200 ms after its answer.
        try await Task.sleep(for: .milliseconds(300))
    }

    func waitUntilReady(_ names: [String]) async throws {
        for name in names where targets.masters.contains(name) {
            _ = try await insist("\(name) is not ready") { try await ask(name, "GET", "/readyz") }
        }
    }

    private func leader() async throws -> String {
        var turn = 0
        return try await insist("no master leads") {
            let name = masters[turn % masters.count].name
            turn += 1
            guard try JSON.parse(try await ask(name, "GET", "/tern/status"))["role"] == "leader" else {
                throw TestObstacle("\(name) does not")
            }
            return name
        }
    }

    @discardableResult
    private func ask(_ name: String, _ method: String, _ target: String) async throws -> String {
        guard let master = masters.first(where: { $0.name == name }) else { throw TestObstacle("\(name) is no master") }
        let response = try await master.client.raw(method, target)
        let text = String(buffer: response.body)
        guard response.status == 200 else { throw TestObstacle("\(name) answers \(response.status): \(text)") }
        return text
    }
}

extension Logger {
    /// Broken connections are the purpose of a test, and no news.
    static var silent: Logger { Logger(label: "tern.test") { _ in SwiftLogNoOpLogHandler() } }
}

extension RESTClient {
    convenience init(server: Backend, _ tls: ClientTLS, seconds: Int64 = 30) throws {
        var configuration = RESTClientConfiguration(servers: ["https://\(server)"], tls: tls)
        (configuration.timeout, configuration.userAgent) = (.seconds(seconds), "tern-test")
        try self.init(configuration, group: MultiThreadedEventLoopGroup.singleton, logger: .silent)
    }
}
