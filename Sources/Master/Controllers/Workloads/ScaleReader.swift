// Finds the size of any object that can be scaled, through its `scale` subresource: workloads, custom resources and
// those of aggregated servers.

import API

/// An object as its `scale` subresource describes it.
package struct ScaleTarget: Sendable {
    package var resource: GroupVersionResource
    package var name: String
    package var uid: String
    /// The desired replicas (`spec.replicas`).
    package var replicas: Int64
    /// The existing replicas (`status.replicas`).
    package var running: Int64
    /// The pod selector in its string form.
    package var selector: String

    package init(
        resource: GroupVersionResource, name: String, uid: String = "", replicas: Int64, running: Int64? = nil,
        selector: String
    ) {
        self.resource = resource
        self.name = name
        self.uid = uid
        self.replicas = replicas
        self.running = running ?? replicas
        self.selector = selector
    }

    init(_ scale: JSON, _ resource: GroupVersionResource, _ name: String) {
        func count(_ part: String) -> Int64 { min(max(0, scale.number(part, "replicas")), Int64(Int32.max)) }
        self.init(
            resource: resource, name: name, uid: scale.uid, replicas: count("spec"), running: count("status"),
            selector: scale["status", "selector"]?.string ?? "")
    }
}

struct ScaleReader: Sendable {
    let client: any ObjectClient
    let served: ServedResources

    /// Returns the resources that serve a kind, starting with the requested version. All versions contain the same
    /// objects.
    func resources(of kind: GroupVersionKind) -> [GroupVersionResource] {
        let all = served.current().filter { $0.kind.group == kind.group && $0.kind.kind == kind.kind }
        return (all.filter { $0.kind == kind } + all.filter { $0.kind != kind }).map(\.resource)
    }

    /// Reads an object's scale, trying each version of its kind. If all fail, throws the first version's error.
    func target(
        _ kind: GroupVersionKind, namespace: String, name: String
    ) async throws(StatusError) -> ScaleTarget {
        var firstError: StatusError?
        for resource in resources(of: kind) {
            do throws(StatusError) {
                let scale = try await client.get(
                    resource, namespace: namespace, name: name, subresource: "scale", parameters: [:])
                return ScaleTarget(scale, resource, name)
            } catch {
                firstError = firstError ?? error
            }
        }
        throw firstError
            ?? Status.badRequest("no matches for kind \(Go.quote(kind.kind)) in group \(Go.quote(kind.group))")
    }
}
