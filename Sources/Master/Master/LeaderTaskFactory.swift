// Builds each leader task (work that only the leading master does) from the master's components.
import API
import APIServer
import Controllers
import KVReplica
import Logging
import NIOCore
import Scheduler

/// The parts of a master that its leader tasks need.
struct LeaderTaskFactory {
    let configuration: MasterConfiguration
    let identity: ClusterIdentity
    let replica: Replica
    let server: APIServer
    /// The version of this program.
    let version: String
    let controllers: ControllerGroup
    let schedulerMetrics: SchedulerMetrics
    /// The encryption of stored values; nil if they are stored unencrypted.
    let encryption: ValueEncryption?
    let group: any EventLoopGroup
    let logger: Logger

    /// Creates all leader tasks of this master, in starting order.
    func all() throws -> [any LeaderTask] {
        try LeaderTaskName.allCases.compactMap { name in
            guard let leaderTask = try make(name) else { return nil }
            precondition(type(of: leaderTask).taskName == name, "\(name) was created as \(type(of: leaderTask))")
            return leaderTask
        }
    }

    /// Creates a leader task; nil if this master is configured without it.
    private func make(_ name: LeaderTaskName) throws -> (any LeaderTask)? {
        switch name {
        case .controllers: controllers
        case .scheduler: makeScheduler()
        case .remoteAPIs: RemoteAPITask(server: server)
        case .bootstrap:
            BootstrapTask(
                configuration: configuration, identity: identity, replica: replica, catalogue: server.catalogue,
                logger: logger)
        case .components:
            ComponentPodTask(
                tls: try MasterNode.clientTLS(identity, try identity.masterCertificate()), port: configuration.apiPort,
                version: version, replica: replica,
                caches: controllers.caches, group: group, logger: logger)
        case .encryption: encryption
        }
    }
}

extension LeaderTaskFactory {
    private func makeScheduler() -> SchedulerLoop {
        var options = SchedulerOptions(identity: configuration.name)
        options.measure = { [schedulerMetrics] in schedulerMetrics.record($0) }
        return SchedulerLoop(client: server.client(), options: options)
    }
}

extension ControllerGroup: LeaderTask {
    package static var taskName: LeaderTaskName { .controllers }
    package func prepare() { start() }
    package func begin(_ term: LeaderTerm) { activate(client: term.aggregatedClient) }
    package func end() { deactivate() }
    package func close() async { stop() }
}

extension SchedulerLoop: LeaderTask {
    package static var taskName: LeaderTaskName { .scheduler }
    package func prepare() { start() }
    package func begin(_ term: LeaderTerm) { activate(client: term.client) }
    package func end() { deactivate() }
    package func close() async { stop() }
}

extension ValueEncryption: LeaderTask {
    static var taskName: LeaderTaskName { .encryption }
    func begin(_ term: LeaderTerm) { setLeaderTerm(term.number) }
    func end() { setLeaderTerm(nil) }
}

/// The leader task that writes the availability of aggregated API servers into their APIService objects.
private struct RemoteAPITask: LeaderTask {
    static let taskName = LeaderTaskName.remoteAPIs
    let server: APIServer
    func begin(_ term: LeaderTerm) { server.lead(term.client) }
    func end() { server.lead(nil) }
}
