// Reads the objects of every resource that the masters serve.
import API
import APIClient
import NIOCore
import NetHTTP

extension EndState {
    /// The number of lists that are read at a time.
    private static let listsMax: Int = 16
    private static let discovery: String = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"

    static func read(_ client: RESTClient, nodes: [String], exemptions: Exemptions) async throws -> EndState {
        let wanted = try await resources(client).filter { !exemptions.covers($0.groupResource) }
        return try await withThrowingTaskGroup(of: (GroupVersionResource, [JSON]).self) { lists in
            var state = EndState(nodes: Set(nodes))
            for (index, resource) in wanted.enumerated() {
                if index >= listsMax, let (done, objects) = try await lists.next() { state.objects[done] = objects }
                lists.addTask {
                    do { return (resource, try await client.list(resource, namespace: nil, ListOptions()).items) } catch
                    {
                        throw TestObstacle("\(resource.groupResource): \(error)")
                    }
                }
            }
            for try await (done, objects) in lists { state.objects[done] = objects }
            return state
        }
    }

    /// Each stored resource but Events, in its preferred version.
    private static func resources(_ client: RESTClient) async throws -> [GroupVersionResource] {
        var found: [String: GroupVersionResource] = [:]
        for path in ["/api", "/apis"] {
            let answer = try await client.raw("GET", path, headers: [("accept", discovery)])
            guard answer.status == 200, let groups = try JSON.parse(String(buffer: answer.body))["items"]?.array else {
                throw TestObstacle("\(path) answers \(answer.status), and lists no resources")
            }
            for group in groups {
                for version in (group["versions"]?.elements ?? []).reversed() where version["freshness"] != "Stale" {
                    for entry in version["resources"]?.elements ?? [] {
                        guard ["list", "delete"].allSatisfy((entry["verbs"]?.elements ?? []).contains) else { continue }
                        let resource = GroupVersionResource(
                            group.name, version["version"]?.string ?? "", entry["resource"]?.string ?? "")
                        if !resource.isEvents { found[resource.groupResource] = resource }
                    }
                }
            }
        }
        return Array(found.values)
    }
}
