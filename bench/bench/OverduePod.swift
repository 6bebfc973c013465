// Says where a pod of `bench scale` is stuck: what the API holds for it, which masters answer, and what its simulated
// node or user has seen. It only reads, on the main thread.
import NIOCore

struct OverduePod {
    private static let answerSecondsMax: Double = 5
    let name: String
    let admin: APIClient
    let cluster: ScaleCluster

    func lines() throws -> [String] {
        let request: APIRequest = APIRequest(path: cluster.path(ofPod: name), accept: .protobuf, status: nil)
        var answers: [Exchange] = []
        var statuses: [String] = []
        for server in admin.endpoints.indices {
            do {
                let answer: Exchange = try admin.ask(request, server: server, seconds: Self.answerSecondsMax)
                answers.append(answer)
                statuses.append("m\(server + 1) \(answer.status)")
            } catch let error as BenchError { statuses.append("m\(server + 1) no answer (\(error))") }
        }
        let (state, node): (String, String) = try Self.state(in: answers)
        let progress: String = try admin.loop.submit { [cluster, name] in cluster.progress(with: name, on: node) }
            .wait()
        return ["\(name): \(state)", "  gets: \(statuses.joined(separator: ", "))", "  \(progress)"]
    }

    /// The node is empty if the pod has none.
    private static func state(in answers: [Exchange]) throws -> (text: String, node: String) {
        guard let found = answers.first(where: { $0.status == 200 }) else {
            return (answers.contains { $0.status == 404 } ? "missing" : "not known", "")
        }
        let pod: ArraySlice<UInt8> = try Envelope.object(in: Array(found.body.readableBytesView)[...])
        let revision: String = try Envelope.text(6, of: try Envelope.field(1, of: pod))
        let node: String = try Envelope.text(10, of: try Envelope.field(2, of: pod))
        let phase: String = try Envelope.text(1, of: try Envelope.field(3, of: pod))
        return ("\(node.isEmpty ? "unscheduled" : "bound to \(node)"), \(phase), revision \(revision)", node)
    }
}
