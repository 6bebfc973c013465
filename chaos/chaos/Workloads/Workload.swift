// The border between a run and the work that clients do meanwhile. Each workload is one type with its own objects and
// checker; any of them run side by side.
import Drill
import API
import APIClient
import ChaosCore

protocol Workload: Sendable {
    static var name: String { get }
    init(_ site: WorkSite) throws
    /// Before the first fault: removes what an earlier run has left, creates what is needed.
    func prepare() async throws
    /// Works until the task is cancelled. Failed requests are expected.
    func run() async
    /// The cluster is whole again after a fault.
    func settle() async
    /// The verdict; the cluster is whole, and `run` has returned.
    func check() async throws -> [Check]
}

extension Workload {
    func settle() async {}
}

/// The common part of workloads.
struct WorkSite: Sendable {
    static let namespace = "chaos"
    var cluster: DevelopmentCluster
    var journal: Journal
    /// Clients of each kind at the same time.
    var writers: Int
}

enum WorkloadKind: String, CaseIterable {
    case registers, counters, deployments, requests, jobs, leases, kubectl, rules, health

    var needsWorkers: Bool { [.deployments, .requests, .jobs].contains(self) }

    func make(_ site: WorkSite) throws -> any Workload {
        switch self {
        case .registers: try Registers(site)
        case .counters: try Counters(site)
        case .deployments: try Deployments(site)
        case .requests: try Requests(site)
        case .jobs: try Jobs(site)
        case .leases: try Leases(site)
        case .kubectl: try Kubectl(site)
        case .rules: try Rules(site)
        case .health: try Verdicts(site)
        }
    }
}

extension Registers: Workload {
    static let name: String = "registers"

    convenience init(_ site: WorkSite) throws {
        try self.init(Settings(namespace: WorkSite.namespace, writers: site.writers), site.journal) {
            try site.cluster.client()
        }
    }
}

extension RESTClient {
    func createIfMissing(
        _ resource: GroupVersionResource, namespace: String?, _ object: JSON
    ) async throws(StatusError) {
        do throws(StatusError) {
            _ = try await create(resource, namespace: namespace, object)
        } catch {
            if !error.isAlreadyExists { throw error }
        }
    }

    /// Deletes at once, and waits until it is gone.
    func deleteIfThere(_ resource: GroupVersionResource, namespace: String, name: String) async throws {
        while true {
            do throws(StatusError) {
                try await delete(resource, namespace: namespace, name: name, DeleteOptions(gracePeriodSeconds: 0))
            } catch {
                if error.isNotFound { return }
                if !error.isTransient && !error.isConflict { throw error }
            }
            try await Task.sleep(for: .milliseconds(100))
        }
    }
}
