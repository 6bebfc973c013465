// Provides a namespace's Services for the environment variables of a starting container. They are fetched on demand and
// cached for a few seconds. While the API is unreachable, the last result is used, so containers can still restart.
import API
import CRI
import Pods
import Synchronization
import System

package final class ServiceSource: Sendable {
    static let timeToLive: Nanoseconds = .seconds(5)
    static let namespacesMax = 1024

    private struct Entry {
        var services: [JSON]
        var readAt: Nanoseconds
    }
    private let client: any ObjectClient
    private let entries = Mutex<[String: Entry]>([:])

    package init(client: any ObjectClient) { self.client = client }

    /// Returns the pod's Service variables, such as `KUBERNETES_SERVICE_HOST`.
    package func variables(for pod: JSON) async throws(StatusError) -> [EnvironmentVariable] {
        guard StaticPod.source(of: pod) != nil else { return try await fetchVariables(for: pod) }
        // A static pod must start even if the API is unreachable, in which case it gets no Service variables.
        do throws(StatusError) { return try await fetchVariables(for: pod) } catch { return [] }
    }

    /// Forgets the Services of all namespaces except these and `default`, which every pod needs.
    package func keepOnly(_ namespaces: Set<String>) {
        entries.withLock { entries in entries = entries.filter { $0.key == "default" || namespaces.contains($0.key) } }
    }

    private func fetchVariables(for pod: JSON) async throws(StatusError) -> [EnvironmentVariable] {
        let isLinked = pod["spec", "enableServiceLinks"]?.bool ?? true
        let kubernetes = try await services(in: "default").first { $0.name == "kubernetes" }
        let namespaceServices = isLinked ? try await services(in: pod.namespace) : []
        return ServiceEnvironment.variables(services: namespaceServices, kubernetes: kubernetes, isLinked: isLinked)
    }

    private func services(in namespace: String) async throws(StatusError) -> [JSON] {
        let now = Clock.steady()
        let cached = entries.withLock { $0[namespace] }
        if let cached, now &- cached.readAt < Self.timeToLive { return cached.services }
        do throws(StatusError) {
            let list = try await client.list(.services, namespace: namespace, ListOptions(resourceVersion: "0")).items
            entries.withLock { entries in
                guard entries[namespace] != nil || entries.count < Self.namespacesMax else { return }
                entries[namespace] = Entry(services: list, readAt: now)
            }
            return list
        } catch {
            if let cached { return cached.services }
            throw error
        }
    }
}
