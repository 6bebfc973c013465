// Finds the master that a command asks: a ready one, so that one bad master does not speak for all, or else one that
// answers. It asks all at once, so dead machines cost one time limit together.
import API
import APIClient
import NetHTTP

struct MasterSearch {
    private typealias Answer = (server: String, status: Result<Int, StatusError>)

    private let identity: String
    private var asked: [String] = []
    private var ready: String?
    private var answering: Set<String> = []
    private var firstError: StatusError?

    init(_ servers: [String], identity: String) async throws {
        self.identity = identity
        try await ask(servers)
    }

    var isReady: Bool { ready != nil }

    /// The best servers; all, if none answers.
    var servers: [String] { ready.map { [$0] } ?? (answering.isEmpty ? asked : asked.filter(answering.contains)) }

    /// The reason why no master answers; nil if one does.
    var silence: StatusError? { isReady || !answering.isEmpty ? nil : firstError }

    /// A connection that tries the best servers first.
    func open() throws -> ClusterConnection {
        try ClusterConnection(identity: identity, servers: servers + asked.filter { !servers.contains($0) })
    }

    mutating func ask(_ servers: [String]) async throws {
        asked += servers
        try await withThrowingTaskGroup(of: Answer.self) { tasks in
            for server in servers {
                let client = try ClusterConnection(identity: identity, servers: [server]).client
                tasks.addTask { (server, await Self.readiness(client)) }
            }
            for try await (server, status) in tasks {
                switch status {
                case .success(200):
                    ready = server
                    return tasks.cancelAll()
                case .success: answering.insert(server)
                case .failure(let error): firstError = firstError ?? error
                }
            }
        }
    }

    private static func readiness(_ client: RESTClient) async -> Result<Int, StatusError> {
        let result: Result<Int, StatusError>
        do { result = .success(try await client.raw("GET", "/readyz").status) } catch { result = .failure(error) }
        await client.shutdown()
        return result
    }
}
