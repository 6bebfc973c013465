// Asks the workers, through a master, about the volumes of deleted claims that they keep.
import API
import APIClient
import LocalVolumes
import NIOCore
import NetHTTP
import Program

struct KeptVolumeClient: Sendable {
    struct Survey: Sendable {
        /// Oldest first.
        var volumes: [(node: JSON, kept: KeptVolume)] = []
        /// The volumes in place that no pod uses.
        var idle: [(node: JSON, kept: KeptVolume)] = []
        /// For each node that may keep further volumes, why it has not told them.
        var silences: [String] = []
    }

    private static let requestsMax: Int = 16

    let client: RESTClient

    func survey() async throws -> Survey {
        let nodes: [JSON] = try await client.list(.nodes, namespace: nil, ListOptions()).items
        var survey: Survey = await withTaskGroup(of: Survey.self) { tasks in
            var all: Survey = Survey()
            func add(_ part: Survey) {
                all.volumes += part.volumes
                all.idle += part.idle
                all.silences += part.silences
            }
            for (index, node) in nodes.filter(VolumePresence.isReported).enumerated() {
                if index >= Self.requestsMax, let part = await tasks.next() { add(part) }
                tasks.addTask { await self.survey(node) }
            }
            for await part in tasks { add(part) }
            return all
        }
        survey.volumes.sort { ($0.kept.deletedAt, $0.kept.name) < ($1.kept.deletedAt, $1.kept.name) }
        survey.silences.sort()
        return survey
    }

    private func survey(_ node: JSON) async -> Survey {
        let ready: JSON? = node["status", "conditions"]?.elements.first { $0["type"] == "Ready" }
        guard ready?["status"] != "Unknown" else { return Survey(silences: ["\(node.name) is down"]) }
        do {
            let answer: JSON = try await send("GET", "", to: node.name)
            func list(_ member: String) -> [(node: JSON, kept: KeptVolume)] {
                // The names become parts of paths and of messages.
                (answer[member]?.elements ?? []).map { KeptVolume(tree: $0) }.filter {
                    ClaimVolume.isName($0.name[...])
                }
                .map { (node, $0) }
            }
            return Survey(volumes: list("items"), idle: list("idle"))
        } catch { return Survey(silences: ["\(error)"]) }
    }

    /// Returns whether the node has the volume's data.
    func bringBack(_ volume: String, on node: String) async throws -> Bool {
        try await send("POST", "/\(volume)", to: node)["isFound"] == true
    }

    func setAside(_ volume: String, on node: String) async throws {
        guard try await send("PUT", "/\(volume)", to: node)["isSetAside"] == true else {
            throw CommandFailure("\(volume) is not erased: a pod on \(node) uses it")
        }
    }

    func erase(_ volume: String, on node: String) async throws { _ = try await send("DELETE", "/\(volume)", to: node) }

    private func send(_ method: String, _ tail: String, to node: String) async throws -> JSON {
        let response: HTTPClientResponse
        do throws(StatusError) {
            response = try await client.raw(method, "/api/v1/nodes/\(node)/proxy\(KeptVolume.path)\(tail)")
        } catch { throw CommandFailure("\(node) does not answer: \(error.message)") }
        guard response.status == 200 else {
            let reason: String = ClusterConnection.message(response) ?? String(buffer: response.body)
            throw CommandFailure("\(node) answers \(response.status): \(reason.prefix(500))")
        }
        return try response.json
    }
}
