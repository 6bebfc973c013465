// The simulated cluster: three masters, four workers, a volume driver and users. `boot` brings it up once; each seed
// then plays its script on a copy of that process.
import API
import APIServer
import Access
import KVCore
import Logging
import NetPKI

final class World: @unchecked Sendable {
    static let webhookSeconds: Int64 = 5
    /// After the last fault the cluster must settle within this time. Back-offs of containers and Jobs take most of it.
    private static let settleMax: Milliseconds = 900_000
    /// A settled cluster is watched for so long.
    private static let quietLength: Milliseconds = 25_000

    let setup: Setup
    let log = SharedLog()
    /// The backups so far, the oldest first.
    var backups: [StateMachine] = []
    private(set) lazy var truth = Truth(schema)
    let story = Story()
    let schema = SchemaTable()
    let accountKey: ServiceAccountKey
    let logger = Logger(label: "simulation") { _ in SwiftLogNoOpLogHandler() }
    let workers = (0..<Script.nodeCount).map(Worker.init)
    var masters: [MasterProcess] = []
    var mistake: Mistake?
    private(set) lazy var laws = Laws(truth, workers, story)
    var lossyNetworks = 0
    var hangingWebhooks = 0
    /// Called before each request of the loops of any master.
    var loopSends: (Request) -> Void = { _ in }
    /// The number of lease writes in a row that have failed, by machine. Only a planted mistake counts them.
    var failedRenewals: [String: Int] = [:]
    /// The last revision before the script.
    private(set) var bootRevision: Int64 = 0
    /// A digest of every write and its time.
    private(set) var trace = Hash64()

    init(_ setup: Setup) throws {
        self.setup = setup
        accountKey = try ServiceAccountKey.make(.es256)
        for worker in workers { worker.fences = setup.fences }
    }

    var isLossy: Bool { lossyNetworks > 0 }

    func boot() {
        log.onCommit = { [self] commit, writer in committed(commit, by: writer) }
        masters = (1...3).map { MasterProcess(self, on: Machine("m\($0)")) }
        log.members = masters.map(\.store)
        for master in masters { master.start() }
        log.reconsider()
        finish { [self] in
            do throws(StatusError) { try await Bootstrap(client: masters[0].server.client()).run() } catch {
                preconditionFailure("the first objects are not created: \(error)")
            }
            await User(self).send(Request(verb: .create, resource: .storageClasses, body: VolumeDriver.storageClass))
            for worker in workers {
                worker.runtime.onChange = { [self] in laws.changed($0, on: worker) }
                worker.start(in: self)
            }
            Task { await VolumeDriver(self).run() }
            Task { await tick() }
            await pause(5000)
        }
        bootRevision = log.revision.rawValue
    }

    private func committed(_ commit: Commit, by writer: Writer) {
        trace.add(UInt64(timeline.nanoseconds))
        for event in commit.events {
            trace.add(event.current.key.bytes)
            trace.add(event.current.value)
        }
        for write in commit.events.compactMap({ truth.take($0, by: writer) }) {
            story.tell(write)
            laws.check(write)
            if setup.sendsHeartbeats { laws.checkReadiness(write) }
        }
    }

    private func tick() async {
        while true {
            await pause(1000)
            for master in masters { master.store.tellProgress() }
            for worker in workers where worker.fences { enforcePermit(of: worker) }
            laws.checkEachSecond()
        }
    }

    /// Runs the timeline until the work ends or a law is broken.
    private func finish(_ work: @escaping @Sendable () async -> Void) {
        nonisolated(unsafe) var isDone = false
        Task {
            await work()
            isDone = true
        }
        let laws = laws
        timeline.run { isDone || laws.violation != nil }
    }

    func play(_ script: Script) {
        finish { [self] in
            for round in 0..<script.rounds {
                let began = timeline.now
                await withTaskGroup(of: Void.self) { group in
                    for step in script.steps where step.round == round {
                        await pause(began + step.time - timeline.now)
                        // Each step begins new random choices, so that leaving out other steps changes it less.
                        timeline.chance = Chance(mix64(script.seed) &+ UInt64(step.number))
                        group.addTask { await self.perform(step) }
                    }
                }
                await settle()
            }
        }
    }

    private func perform(_ step: Step) async {
        story.tell("step \(step.number): \(step.text)", isStep: true)
        switch step.content {
        case .backup: backups.append(log.state)
        case .action(let action): await User(self).perform(action)
        case .fault(let fault, let lasts):
            laws.faults.append((fault, timeline.now...timeline.now + lasts))
            if fault.disturbsMasters { laws.disturbed(for: lasts) }
            await strike(fault, for: lasts)
        }
    }

    /// The calm end of a round: the cluster must become what its objects ask for, and then rest.
    private func settle() async {
        story.tell("all faults have ended", isStep: true)
        // Requests that the network delayed arrive first.
        await pause(5000)
        await User(self).tidyUp()
        let end = timeline.now + Self.settleMax
        var settledAt = timeline.now
        while timeline.now - settledAt < Self.quietLength {
            await pause(1000)
            if let gap = Settled(truth, workers).gap {
                settledAt = timeline.now
                if timeline.now > end { return laws.broken(.settles, about: gap.subject, gap.text) }
            }
            // Writes that follow from the last change may still come in the first seconds.
            laws.isQuiet = timeline.now - settledAt > 12_000
        }
        laws.isQuiet = false
    }
}
