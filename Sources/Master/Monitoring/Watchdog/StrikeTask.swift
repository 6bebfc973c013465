// The leader's care for strikes: an event for each object that is set aside, and an end to the strikes of an object
// that is changed or deleted. A single strike lapses after a day.
import API
import KVCore
import KVReplica
import LeaderWork
import Logging

package final class StrikeTask: LeaderTask {
    package static let taskName: LeaderTaskName = .strikes
    /// The loops whose keys name objects that users write.
    private static let resources: [String: GroupVersionResource] = [
        "scheduler": .pods, "deployment-controller": .deployments, "replicaset-controller": .replicaSets,
        "replication-controller": .replicationControllers, "daemonset-controller": .daemonSets,
        "statefulset-controller": .statefulSets, "job-controller": .jobs, "cronjob-controller": .cronJobs,
        "horizontal-pod-autoscaler": .horizontalPodAutoscalers, "endpoint-controller": .services,
        "endpoint-slice-controller": .services, "service-controller": .services
    ]

    /// A strike as this leader first saw it.
    private struct Sighting {
        let time: ContinuousClock.Instant = .now
        /// The object's uid and generation.
        let version: String
    }

    private let replica: Replica
    private let logger: Logger
    private let task: RestartableTask = RestartableTask()
    private let recorder: EventRecorder = EventRecorder(component: "watchdog") { Int64(Timestamp.nowSeconds() * 1000) }

    package init(_ replica: Replica, _ logger: Logger) { (self.replica, self.logger) = (replica, logger) }

    package func begin(_ term: LeaderTerm) { task.begin { await self.run(term) } }
    package func end() { task.end() }

    private func run(_ term: LeaderTerm) async {
        var sightings: [LoopMonitor.Item: Sighting] = [:]
        while true {
            let strikes: [Strike] = Strike.all(in: replica.view())
            sightings = sightings.filter { item, _ in strikes.contains { $0.item == item } }
            for strike in strikes {
                do { try await tend(strike, &sightings[strike.item], term) } catch {
                    logger.warning("cannot check the object of \(Go.quote(strike.key.text)): \(error)")
                }
            }
            do { try await Task.sleep(for: .seconds(strikes.isEmpty ? 30 : 2)) } catch { return }
        }
    }

    private func tend(_ strike: Strike, _ sighting: inout Sighting?, _ term: LeaderTerm) async throws {
        if let object = try await subject(of: strike.item, term.client) {
            if sighting == nil, strike.setsAside {
                recorder.record(
                    ObjectReference(object), warning: true, reason: "SetAside",
                    message: "\(strike.item.loop) leaves \(strike.item.key) alone: \(strike.reason)",
                    through: term.client)
            }
            let version: String = "\(object.uid) \(object.generation)"
            let first: Sighting = sighting ?? Sighting(version: version)
            sighting = first
            if strike.setsAside ? first.version == version : .now < first.time + .seconds(86_400) { return }
        }
        // A master may have added a strike meanwhile.
        let isUnchanged: Compare = Compare(range: KeyRange(strike.key), .equal, .value(strike.value))
        _ = try await replica.propose(Txn(compares: [isUnchanged], success: [.delete(strike.key)]), fence: term.number)
    }

    /// The item's object, or the namespace kube-system for the keys of other loops; nil if the object is gone.
    private func subject(of item: LoopMonitor.Item, _ client: any ObjectClient) async throws -> JSON? {
        let steps: [String] = item.key.pathSteps
        guard let resource = Self.resources[item.loop], steps.count == 2 else {
            return try await client.get(.namespaces, namespace: nil, name: "kube-system")
        }
        do throws(StatusError) { return try await client.get(resource, namespace: steps[0], name: steps[1]) } catch {
            if error.isNotFound { return nil }
            throw error
        }
    }
}
