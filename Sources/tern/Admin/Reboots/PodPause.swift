// Has workers stop their pods before their machines go down, with each pod's whole grace period. All workers finish a
// stage before any begins the next, because a volume on one node may be served from another.
import API
import Machine
import Operations
import Polling
import Program

struct PodPause: Sendable {
    private static let renewal: Duration = .seconds(10)

    let machines: ClusterMachines
    let workers: [MemberVersion]
    /// The stage that was last ordered.
    private var stage: Int?

    init(_ workers: [MemberVersion], _ machines: ClusterMachines) {
        (self.workers, self.machines) = (workers, machines)
    }

    /// Stops nothing yet. It throws unless every worker will keep its pods at the shutdown.
    func announce() async throws {
        for (worker, answer) in await send([:]) {
            if case .failure(let error) = answer { throw CommandFailure("\(worker) does not take orders: \(error)") }
        }
    }

    /// Returns what has not stopped after `seconds`; nothing if all has. A worker of the release before stages answers
    /// at once, and stops its pods at the shutdown.
    mutating func stopPods(seconds: Int) async throws -> [String] {
        var obstacles: [String] = []
        stage = 0
        _ = try await Wait(seconds: seconds).showing("the pods have stopped").until {
            let progress = await self.progress()
            obstacles = progress.obstacles
            guard obstacles.isEmpty, progress.hasMoreStages else { return obstacles.isEmpty }
            stage = stage.map { $0 + 1 }
            obstacles = ["further pods have yet to stop"]
            return false
        }
        return obstacles.sorted()
    }

    /// Repeats the order for the present stage.
    private func progress() async -> (obstacles: [String], hasMoreStages: Bool) {
        var (obstacles, hasMoreStages): ([String], Bool) = ([], false)
        for (worker, answer) in await send(details) {
            switch answer {
            case .failure(let error): obstacles.append("\(worker): \(error)")
            case .success(let answer):
                hasMoreStages = hasMoreStages || answer["hasMoreStages"] == true
                guard let pods = answer["pods"]?.array?.compactMap(\.string) else { continue }
                obstacles.append("\(worker) is stopping \(pods.isEmpty ? "pods" : pods.joined(separator: ", "))")
            }
        }
        return (obstacles, hasMoreStages)
    }

    /// Keeps the pods stopped while `body` runs. A renewal fails when its worker has gone down, as it should.
    func holding(_ body: () async throws -> Void) async throws {
        let details: JSON = self.details
        // Each has a task of its own, so that a worker that is off does not delay the renewals of the others.
        let renewals: [Task<Void, any Error>] = workers.map { worker in
            let single = PodPause([worker], machines)
            return Task {
                while true {
                    try await Task.sleep(for: Self.renewal)
                    _ = await single.send(details)
                }
            }
        }
        defer { for renewal in renewals { renewal.cancel() } }
        try await body()
    }

    /// Lets the pods start again.
    func callOff() async {
        for case (let worker, .failure(let error)) in await send(["callsOff": true]) {
            printError("warning: the pods of \(worker) may stay stopped for another minute: \(error)")
        }
    }

    private var details: JSON { stage.map { ["stage": .int(Int64($0))] } ?? [:] }

    private func send(_ details: JSON) async -> [(worker: String, answer: Result<JSON, any Error>)] {
        await withTaskGroup(of: (worker: String, answer: Result<JSON, any Error>).self) { [machines] group in
            for worker in workers {
                group.addTask {
                    do {
                        let answer = try await machines.send(
                            MachineOrder(kind: .keepPods, details: details), to: worker)
                        return (worker.name, .success(answer ?? [:]))
                    } catch { return (worker.name, .failure(error)) }
                }
            }
            return await group.reduce(into: []) { $0.append($1) }
        }
    }
}
