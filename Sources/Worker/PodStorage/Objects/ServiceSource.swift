// Provides a namespace's Services for the environment variables of a starting container. They are fetched on demand and
// cached for a few seconds. While the API is unreachable, the last result is used, so containers can still restart.
import API
import CRI
import Pods
import Synchronization
import System

package final class ServiceSource: Sendable {
    static let freshFor: Nanoseconds = .seconds(5)
    static let namespacesMax = 1024

    private struct Entry {
        var services: [JSON]
        var readAt: Nanoseconds
    }
    private let client: any ObjectClient
    private let entries = Mutex<[String: Entry]>([:])

    package init(client: any ObjectClient) { self.client = client }

    package func variables(for pod: JSON) async throws(StatusError) -> [EnvironmentVariable] {
        guard StaticPod.source(of: pod) != nil else { return try await found(for: pod) }
        // A static pod must start even if the API is unreachable, in which case it gets no Service variables.
        do throws(StatusError) { return try await found(for: pod) } catch { return [] }
    }

    private func found(for pod: JSON) async throws(StatusError) -> [EnvironmentVariable] {
        let isLinked = pod["spec", "enableServiceLinks"]?.bool ?? true
        let kubernetes = try await services(in: "default").first { $0.name == "kubernetes" }
        let own = isLinked ? try await services(in: pod.namespace) : []
        return ServiceEnvironment.variables(services: own, kubernetes: kubernetes, isLinked: isLinked)
    }

    private func services(in namespace: String) async throws(StatusError) -> [JSON] {
        let now = Clock.steady()
        let known = entries.withLock { $0[namespace] }
        if let known, now &- known.readAt < Self.freshFor { return known.services }
        do throws(StatusError) {
            let list = try await client.list(.services, namespace: namespace, ListOptions(resourceVersion: "0")).items
            entries.withLock { entries in
                if entries.count < Self.namespacesMax { entries[namespace] = Entry(services: list, readAt: now) }
            }
            return list
        } catch {
            if let known { return known.services }
            throw error
        }
    }
}
