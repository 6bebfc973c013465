// One start of a master: the shipped API server, controllers and scheduler over a simulated store member, wired as
// `MasterNode` wires them. Killing it stops its member first, so nothing that it still computes has an effect.
import API
import KVCore
import APIServer
import Controllers
import LeaderWork
import Logging
import NIOCore
import NetHTTP
import Objects
import Raft
import Scheduler

final class MasterProcess: @unchecked Sendable {
    let machine: Machine
    let store: StoreMember
    let server: APIServer
    /// The kinds whose watches deliver nothing now, once for each fault.
    var lagging: [GroupVersionResource] = []
    /// The last revision that the loops' watches of each kind have delivered.
    var delivered: [GroupVersionResource: String] = [:]
    /// Called after each write of the loops.
    var loopWrote: () -> Void = {}
    let world: World
    private var loops: (controllers: ControllerGroup, scheduler: SchedulerLoop)?
    private lazy var relay: HeartbeatRelay = HeartbeatRelay(
        on: nil, MetricsRegistry(), hear: { self.hear($0) }, forward: { await self.forward($0, within: $1) })

    init(_ world: World, on machine: Machine) {
        (self.world, self.machine) = (world, machine)
        store = StoreMember(world.log, on: machine)
        store.alter = { world.mistake?.altered($0) ?? $0 }
        var policies = PolicyConfiguration(serviceAccountKey: world.accountKey)
        (policies.notReadyTolerationSeconds, policies.unreachableTolerationSeconds) = (
            world.setup.tolerationSeconds, world.setup.tolerationSeconds
        )
        server = APIServer(
            APIServerConfiguration(name: machine.name), store: store, schema: world.schema, policy: Policy(policies),
            metrics: MetricsRegistry(), group: MachineLoop(machine), logger: world.logger)
    }

    var name: String { machine.name }

    func start() {
        machine.run {
            server.start()
            let catalogue = server.catalogue
            let served = ServedResources(
                current: { catalogue.current.schema.served.map { ServedResource($0) } },
                onChange: { catalogue.onChange($0) })
            var options = ControllerOptions(identity: name, rootCA: "", served: served)
            options.settings.earlyReplacement = EarlyReplacement(
                defaultTolerationSeconds: world.setup.tolerationSeconds)
            let controllers = ControllerGroup(client: link(.controllers, fence: nil), options: options)
            let scheduler = SchedulerLoop(
                client: link(.scheduler, fence: nil), options: SchedulerOptions(identity: name))
            controllers.consult { scheduler.choice(forCopyOf: $0) }
            controllers.onLateNodes { [world] late in
                for master in world.masters where master.store.isReachable && self.store.isReachable {
                    master.machine.run { master.loops?.controllers.noteLate(late) }
                }
            }
            controllers.start()
            scheduler.start()
            loops = (controllers, scheduler)
        }
        store.onLeadership = { [self] in lead($0) }
    }

    private func link(_ role: Writer.Role, fence: Term?) -> Link {
        Link(world: world, writer: Writer(role: role, machine: name), route: InnerRoute(master: self, fence: fence))
    }

    private func lead(_ term: Term?) {
        guard let loops else { return }
        guard let term else {
            guard world.mistake != .formerLeaderGoesOn else { return }
            loops.controllers.deactivate()
            return loops.scheduler.deactivate()
        }
        world.story.tell("\(name) leads in term \(term.rawValue)")
        let fence = world.mistake == .formerLeaderGoesOn ? nil : term
        loops.controllers.activate(client: link(.controllers, fence: fence))
        loops.scheduler.activate(client: link(.scheduler, fence: fence))
    }

    func kill() {
        world.story.tell("\(name) is dead")
        store.stop()
        loops?.controllers.stop()
        loops?.scheduler.stop()
        (loops, loopWrote) = (nil, {})
        server.drain()
    }

    /// Runs a request in the API server, with this machine's clock.
    func serve(_ request: Request, as user: UserInfo, fence: Term?) async -> Reply {
        // The server waits for the webhook's timeout. Its own refusal follows, because the webhook has no endpoint.
        if request.createsPod && world.hangingWebhooks > 0 { await pause(World.webhookSeconds * 1000) }
        return await Machine.$current.withValue(machine) {
            await request.send(through: server.client(as: user, fence: fence))
        }
    }

    func receiveHeartbeat(of node: String) async -> HeartbeatRelay.Outcome {
        await withCheckedContinuation { continuation in
            machine.run { relay.receive(node) { continuation.resume(returning: $0) } }
        }
    }

    func hear(_ silences: [String: Int64], from node: String) {
        guard let controllers = loops?.controllers, controllers.isActive else { return }
        machine.run { controllers.hear(silences, from: node) }
    }

    private func hear(_ nodes: [String]) -> HeartbeatRelay.Outcome {
        guard let controllers = loops?.controllers, controllers.isActive else { return .unknown }
        machine.run { controllers.hear(nodes) }
        return .heard
    }

    private func forward(_ nodes: [String], within time: TimeAmount) async -> HeartbeatRelay.Outcome {
        if world.mistake == .followerKeepsHeartbeats { return .heard }
        await pause(0...(store.isCutOff ? max(0, time.nanoseconds / 1_000_000) : 2))
        guard store.isReachable, let leader = world.masters.first(where: { $0.store === world.log.leader }) else {
            return .unknown
        }
        return leader.hear(nodes)
    }

    /// Its view of the cluster, for a story.
    var knowledge: String {
        guard !store.isStopped else { return "\(name): dead" }
        var facts = [world.log.leader === store ? "leader" : "follower", "store at revision \(store.applied.revision)"]
        if store.isCutOff { facts.append("cut off") }
        if machine.clockAhead != 0 { facts.append("clock off by \(secondsText(machine.clockAhead))") }
        facts += lagging.map { "caches of \($0.resource) at revision \(delivered[$0] ?? "of their first list")" }
        return "\(name): \(facts.joined(separator: ", "))"
    }
}
