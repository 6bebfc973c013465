// Finds the master that `tern doctor` asks: a ready one, so that one bad master does not speak for all, or else those
// that answer. It asks all at once, so dead machines cost one time limit together.
import API
import APIClient
import NetHTTP

struct MasterSearch {
    private typealias Answer = (server: String, status: Result<Int, StatusError>)

    private let identity: String
    private var answering: [String] = []
    private var silent: [String] = []
    private var firstError: StatusError?

    init(_ servers: [String], identity: String) async throws {
        self.identity = identity
        try await ask(servers)
    }

    /// The best servers; all, if none answers.
    var servers: [String] { (answering.isEmpty ? silent : answering).sorted() }

    /// The reason why no master answers; nil if one does.
    var silence: StatusError? { answering.isEmpty ? firstError : nil }

    func open() throws -> ClusterAccess.Connection { try ClusterAccess(identity: identity, servers: servers).open() }

    mutating func ask(_ servers: [String]) async throws {
        try await withThrowingTaskGroup(of: Answer.self) { tasks in
            for server in servers {
                let client: RESTClient = try ClusterAccess(identity: identity, servers: [server]).open().client
                tasks.addTask { (server, await Self.readiness(client)) }
            }
            for try await (server, status) in tasks {
                switch status {
                case .success(200):
                    answering = [server]
                    return tasks.cancelAll()
                case .success: answering.append(server)
                case .failure(let error):
                    silent.append(server)
                    firstError = firstError ?? error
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
