// Builds each leader task (work that only the leading master does) from the master's components.
import API
import APIServer
import Controllers
import Encryption
import Health
import Identity
import KVReplica
import LeaderWork
import Logging
import MasterSetup
import Monitoring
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
    let cacheStatus: CacheStatus
    let monitor: LoopMonitor
    let surveyor: MasterSurveyor
    let history: HistoryTask
    let group: any EventLoopGroup
    let logger: Logger

    private static let tasksOfStandIn: Set<LeaderTaskName> = [
        .controllers, .remoteAPIs, .bootstrap, .encryption, .identityLeases
    ]

    /// Creates all leader tasks of this master, in starting order.
    func all() -> [any LeaderTask] {
        let scheduler = makeScheduler()
        controllers.consult({ scheduler.choice(forCopyOf: $0) }, spare: { scheduler.spare(for: $0, isNamed: $1) })
        cacheStatus.follow { [controllers] in
            scheduler.awaitedResources.reduce(into: controllers.waits) {
                $0[$1.groupResource, default: []].insert("scheduler")
            }
        }
        return LeaderTaskName.allCases.compactMap { name in
            if configuration.isInSafeMode && name != .bootstrap && name != .encryption { return nil }
            if configuration.standIn != nil && !Self.tasksOfStandIn.contains(name) { return nil }
            guard let leaderTask = make(name, scheduler) else { return nil }
            precondition(type(of: leaderTask).taskName == name, "\(name) was created as \(type(of: leaderTask))")
            return leaderTask
        }
    }

    /// Creates a leader task; nil if this master is configured without it.
    private func make(_ name: LeaderTaskName, _ scheduler: SchedulerLoop) -> (any LeaderTask)? {
        switch name {
        case .controllers: controllers
        case .scheduler: scheduler
        case .remoteAPIs: RemoteAPITask(server: server)
        case .bootstrap:
            BootstrapTask(
                configuration: configuration, identity: identity, replica: replica, catalogue: server.catalogue,
                surveyor: surveyor, logger: logger)
        case .components:
            ComponentPodTask(
                surveyor: surveyor, version: version, caches: controllers.caches, group: group, logger: logger)
        case .encryption: encryption
        case .handover: makeHandover(scheduler)
        case .history: history
        case .strikes: StrikeTask(replica, logger)
        case .offsite: configuration.machine.offsiteCommand.map { OffsiteTask(command: $0, replica, logger) }
        case .identityLeases:
            IdentityLeaseTask(logger) { [surveyor] in await surveyor.survey(age: .seconds(10)).reports.map(\.name) }
        }
    }
}

extension LeaderTaskFactory {
    private func makeScheduler() -> SchedulerLoop {
        var options = SchedulerOptions(identity: configuration.name)
        options.configuration = configuration.scheduler
        options.monitor = monitor
        options.measure = { [schedulerMetrics] in schedulerMetrics.record($0) }
        return SchedulerLoop(client: server.client(), options: options)
    }

    private func makeHandover(_ scheduler: SchedulerLoop) -> HandoverTask {
        let cluster = HandoverTask.Cluster { [controllers] in
            await controllers.waitForCaches()
            await scheduler.waitForCaches()
        } findSuccessors: { [surveyor, ownName = configuration.name] in
            await surveyor.survey(age: .zero).masters.filter(\.isVoter).compactMap(\.report).filter {
                $0.name != ownName && $0.hasFilledCaches && $0.leader == ownName && !$0.isBehind
            }.map(\.name)
        } transfer: { [replica, surveyor] name in
            guard let member = surveyor.peers.members.first(where: { $0.name == name }) else { return }
            try await replica.transferLeadership(to: member.id)
        }
        return HandoverTask(cacheStatus, cluster, logger: logger)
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
    package static var taskName: LeaderTaskName { .encryption }
    package func begin(_ term: LeaderTerm) { setLeaderTerm(term.number) }
    package func end() { setLeaderTerm(nil) }
}

/// The leader task that tells the API server whether it leads. It then writes the conditions of APIServices.
private struct RemoteAPITask: LeaderTask {
    static let taskName = LeaderTaskName.remoteAPIs
    let server: APIServer
    func prepare() { server.lead(nil) }
    func begin(_ term: LeaderTerm) { server.lead(term.client) }
    func end() { server.lead(nil) }
}
