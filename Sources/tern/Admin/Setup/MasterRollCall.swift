// Asks the listed masters in rounds, until `Founding` decides to found or to join. It looks their names up in each
// round, because the records of new machines may appear late. It changes nothing on any machine.
import API
import APIClient
import KernelNetwork
import Logging
import NIOCore
import NIOPosix
import NetBalancer
import NetHTTP
import NetPKI
import Operations
import Polling
import Program

struct MasterRollCall: Sendable {
    struct NotListed: Error, CustomStringConvertible {
        let description: String =
            "this machine has none of the masters' addresses. Behind NAT, name its own with --advertise-address. "
            + "A worker needs the workers' secret: 'tern token secret --workers-of FILE'"
    }

    private static let answerBytesMax: Int = 64 << 10
    private static let answerTimeout: TimeAmount = .seconds(5)
    private static let pause: Duration = .milliseconds(500)

    /// The masters by their entries, which are `host:port` in one spelling.
    let masters: [String: Backend]
    private let family: IPFamily
    private let secret: ClusterSecret
    /// All waits share one limit: those for the names, and those for the masters.
    private let end: ContinuousClock.Instant

    private var wait: Wait { Wait(max(.zero, end - .now), every: Self.pause) }
    var entries: [String] { masters.keys.sorted() }

    /// A name with addresses of both families stands for the one of `family`.
    init(_ listed: [Backend], family: IPFamily, secret: ClusterSecret, seconds: Int) throws {
        let canonical: [Backend] = listed.map { Backend(host: ListedMasters.canonical($0.host), port: $0.port) }
        guard Set(canonical.map(\.host)).count == listed.count else {
            throw CommandFailure.usage("a master is listed twice")
        }
        masters = Dictionary(uniqueKeysWithValues: canonical.map { ($0.description, $0) })
        (self.family, self.secret, end) = (family, secret, .now + .seconds(seconds))
    }

    /// Calls `use` with the masters' addresses by their entries. A new machine's names and its own address may both
    /// appear late, so it waits while a name has no address, or while `use` throws `NotListed`.
    func awaitAddresses<Value>(_ use: ([String: IPAddress]) throws -> Value) async throws -> Value {
        var lastLine: String?
        return try await wait.insist(while: { error in
            guard error is UnknownHost || error is NotListed else { return false }
            let line: String = error is UnknownHost ? "Waiting for the address of \(error)" : "Waiting: \(error)"
            if lastLine != line { printLine(line) }
            lastLine = line
            return true
        }) { try use(try masters.mapValues { try address(of: $0) }) }
    }

    /// The masters of these entries, by the addresses that their certificates name.
    func servers(_ entries: [String]) throws -> [Backend] {
        try entries.compactMap { masters[$0] }.map { Backend(host: try address(of: $0).description, port: $0.port) }
    }

    /// Never returns `.wait`. `own` is nil if this machine can only join.
    func decide(own: EmptyMaster?) async throws -> Founding.Step {
        var founding = Founding(masters: entries, own: own)
        var lines: [String] = []
        let decision: Founding.Step? = try await wait.value {
            let asked: [String] = founding.asked
            let step: Founding.Step = founding.step(try await round(masters.filter { asked.contains($0.key) }))
            guard case .wait(let obstacles) = step else { return step }
            let present: [String] = obstacles.map { "\($0.key) \($0.value)" }.sorted()
            for line in present where !lines.contains(line) { printLine("Waiting: \(line).") }
            lines = present
            return nil
        }
        if let decision { return decision }
        throw CommandFailure(
            "no cluster has formed or answered in time:\n" + lines.map { "  \($0)\n" }.joined()
                + "Repeat this command when that is mended. If the cluster exists and the secret has expired, "
                + "'tern token create --join \(secret.role.rawValue)' or 'tern replace NAME' on a master prints the "
                + "command for this machine")
    }

    private func address(of master: Backend) throws -> IPAddress {
        try IPAddress(master.host)
            ?? ListedMasters.address(
                of: master.host, records: try RemoteAddresses.resolve(master.host), preferred: family)
    }

    /// The first of these addresses at which a cluster answers. A machine that waits for the others is none.
    func occupied(among servers: [Backend]) async throws -> String? {
        let answers = try await round(Dictionary(servers.map { ($0.description, $0) }) { first, _ in first })
        return answers.filter { _, answer in
            switch answer {
            case .cluster, .stranger: true
            case .empty, .otherSecret, .notReady, .silent: false
            }
        }.keys.min()
    }

    /// Each round has connections of its own, because a master takes over the port of a machine that waited.
    private func round(_ asked: [String: Backend]) async throws -> [String: FoundingAnswer] {
        let tls = try ClientTLS(trustRootsPEM: nil, skipsVerification: true)
        let http = HTTPClient(
            configuration: HTTPClientConfiguration(tls: tls), group: MultiThreadedEventLoopGroup.singleton)
        let answers: [String: FoundingAnswer] = await withTaskGroup(of: (String, FoundingAnswer).self) { group in
            for (entry, master) in asked {
                group.addTask { (entry, await ask(master, http)) }
            }
            return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
        await http.shutdown()
        return answers
    }

    private func ask(_ master: Backend, _ http: HTTPClient) async -> FoundingAnswer {
        let nonce: String = SealedIdentity.makeKey()
        do {
            // Only a listed master's name must have a single address.
            let host: String = masters[master.description] == nil ? master.host : try address(of: master).description
            var request = HTTPClientRequest(
                method: "GET",
                endpoint: HTTPEndpoint(host: host, port: master.port, isSecure: true),
                target: "\(FoundingAnswer.path)?token=\(secret.tokenID)&nonce=\(nonce)", timeout: Self.answerTimeout)
            request.responseBytesMax = Self.answerBytesMax
            let response: HTTPClientResponse = try await http.send(request)
            let body: JSON = response.status == 200 ? try response.json : [:]
            return FoundingAnswer(code: response.status, body: body, nonce: nonce, secret)
        } catch { return .silent(reason: "\(error)") }
    }
}
