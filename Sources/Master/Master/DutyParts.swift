// Builds each duty (work that only the leading master does) from the master's components.
import API
import APIServer
import Controllers
import KVReplica
import Logging
import NIOCore
import Scheduler

/// The parts of a master that its duties need.
struct DutyParts {
    let configuration: MasterConfiguration
    let identity: ClusterIdentity
    let replica: Replica
    let server: APIServer
    /// The version of this program.
    let version: String
    let controllers: ControllerGroup
    let scheduling: SchedulerMetrics
    /// The encryption of stored values; nil if they are stored unencrypted.
    let encryption: ValueEncryption?
    let group: any EventLoopGroup
    let logger: Logger

    func all() throws -> [any Duty] {
        try DutyName.allCases.compactMap { name in
            guard let duty = try make(name) else { return nil }
            precondition(type(of: duty).duty == name, "\(name) is made as \(type(of: duty))")
            return duty
        }
    }

    /// Creates a duty; nil if this master is configured without it.
    private func make(_ name: DutyName) throws -> (any Duty)? {
        switch name {
        case .controllers: controllers
        case .scheduler: scheduler()
        case .remoteAPIs: RemoteAPIDuty(server: server)
        case .bootstrap:
            BootstrapDuty(
                configuration: configuration, identity: identity, replica: replica, catalogue: server.catalogue,
                logger: logger)
        case .components:
            ComponentDuty(
                tls: try MasterNode.ownTLS(identity, try identity.masterCertificate()), port: configuration.apiPort,
                version: version, replica: replica,
                caches: controllers.caches, group: group, logger: logger)
        case .encryption: encryption
        }
    }
}

extension DutyParts {
    private func scheduler() -> SchedulerLoop {
        var options = SchedulerOptions(identity: configuration.name)
        options.measure = { [scheduling] in scheduling.record($0) }
        return SchedulerLoop(client: server.client(), options: options)
    }
}

extension ControllerGroup: Duty {
    package static var duty: DutyName { .controllers }
    package func prepare() { start() }
    package func begin(_ term: LeaderTerm) { activate(client: term.wideClient) }
    package func end() { deactivate() }
    package func close() async { stop() }
}

extension SchedulerLoop: Duty {
    package static var duty: DutyName { .scheduler }
    package func prepare() { start() }
    package func begin(_ term: LeaderTerm) { activate(client: term.client) }
    package func end() { deactivate() }
    package func close() async { stop() }
}

extension ValueEncryption: Duty {
    static var duty: DutyName { .encryption }
    func begin(_ term: LeaderTerm) { lead(term.number) }
    func end() { lead(nil) }
}

/// The duty that writes the availability of aggregated API servers into their APIService objects.
private struct RemoteAPIDuty: Duty {
    static let duty = DutyName.remoteAPIs
    let server: APIServer
    func begin(_ term: LeaderTerm) { server.lead(term.client) }
    func end() { server.lead(nil) }
}
