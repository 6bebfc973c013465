// The requests that `tern init` and `tern join` send to the masters: readiness, settings, members, and join tokens for
// other machines.
import API
import APIClient
import Controllers
import Logging
import Master
import NIOCore
import NIOPosix
import NetBalancer
import NetHTTP
import NetPKI
import Operations
import Worker

/// A member of the store, as a master's `/tern/status` lists it.
struct KnownMember: Hashable {
    var id: UInt64
    var name: String
    var host: String
    var port: Int

    init?(_ tree: JSON) {
        guard let address = tree["address"]?.string, let place = Backend(address) else { return nil }
        id = UInt64(tree["id"]?.string ?? "", radix: 16) ?? 0
        name = tree["name"]?.string ?? ""
        host = place.host
        port = place.port
    }
}

extension ClusterAccess {
    init(identity: String, servers: [String]) {
        self.init()
        pkiDir = identity
        server = servers.joined(separator: ",")
    }
}

extension EndpointArguments {
    /// The store of a master, accessed with the cluster's identity.
    init(master address: String, identity: String) {
        self.init()
        endpoint = address
        pkiDir = identity
        cacert = nil
        cert = nil
        key = nil
    }
}

extension ClusterAccess.Access {
    /// How long `requireFree` waits. By default, a node without heartbeats becomes NotReady sooner than this.
    private static let silenceSecondsMax = 15

    func settings() async throws -> ClusterSettings {
        ClusterSettings(try await tree(ClusterSettings.path, "the cluster's settings"))
    }

    func members() async throws -> [KnownMember] {
        let status = try await tree("/tern/status", "the cluster's members")
        return (status["members"]?.elements ?? []).compactMap { KnownMember($0) }
    }

    /// Collects each master's metrics, readiness and version, skipping the master named `absent`. `identity` is the
    /// identity directory that gives access to the masters.
    func masterFacts(identity: String, besides absent: String? = nil) async throws -> [MasterFacts] {
        // Uses the default settings for masters of the first release, which do not serve this path.
        let answer = try await client.raw("GET", ClusterSettings.path)
        let settings = answer.status == 200 ? try await self.settings() : ClusterSettings()
        var ports: [String: Int] = [:]
        for master in settings.masters.compactMap({ Backend($0) }) { ports[master.host] = master.port }
        var masters: [MasterFacts] = []
        for member in try await members() where !member.name.isEmpty && member.name != absent {
            let server = "\(member.host.bracketed):\(ports[member.host] ?? 6443)"
            let access = try ClusterAccess(identity: identity, servers: [server]).open()
            masters.append(await access.ownFacts(MasterFacts(name: member.name, host: member.host)))
            await access.client.shutdown()
        }
        return masters
    }

    /// Returns `facts` completed with the answers of this client's master. `metrics` is nil if a request fails.
    private func ownFacts(_ facts: MasterFacts) async -> MasterFacts {
        var facts = facts
        do {
            let metrics = try await client.raw("GET", "/metrics")
            if metrics.status == 200 { facts.metrics = MetricsText(String(buffer: metrics.body)) }
            let ready = try await client.raw("GET", "/readyz")
            if ready.status != 200 { facts.unready = String(buffer: ready.body) }
            let version = try await client.raw("GET", "/version")
            facts.clock = version.header("date").flatMap { ClockDifference(date: $0, now: Timestamp.nowSeconds()) }
            facts.version = try JSON.parse(Array(version.body.readableBytesView))["gitVersion"]?.string
        } catch { facts.metrics = nil }
        return facts
    }

    /// Throws if a Ready node with this name has another address. Waits a while first, because after a restore the
    /// masters need some seconds to notice that a node is gone.
    func requireFree(_ node: String, for address: String) async throws {
        let deadline = monotonicMilliseconds() + Self.silenceSecondsMax * 1000
        while let other = try await otherAddress(of: node, than: address) {
            guard monotonicMilliseconds() < deadline else {
                throw CommandFailure("a node \(node) exists at \(other) and is Ready: choose another --name")
            }
            try await Task.sleep(for: .seconds(1))
        }
    }

    /// The address of the ready node of this name; nil if there is none, or if it is the machine with `address`.
    private func otherAddress(of node: String, than address: String) async throws -> String? {
        let known: JSON
        do throws(StatusError) { known = try await client.get(.nodes, namespace: nil, name: node) } catch {
            if error.isNotFound { return nil }
            throw error
        }
        func members(_ list: String) -> [JSON] { known["status", list]?.elements ?? [] }
        let isReady = members("conditions").contains { $0["type"] == "Ready" && $0["status"] == "True" }
        let addresses = members("addresses").compactMap { $0["address"]?.string }
        let isSame = address.split(separator: ",").contains { addresses.contains(String($0)) }
        return isReady && !isSame ? addresses.first ?? "another address" : nil
    }

    /// Fetches a JSON document from one of the master's own endpoints. `what` describes it in the error message.
    func tree(_ path: String, _ what: String) async throws -> JSON {
        let answer = try await client.raw("GET", path)
        guard answer.status == 200 else {
            let why = Self.message(answer).map { ": \($0)" } ?? ""
            throw CommandFailure("the master does not tell \(what): it answers \(answer.status)\(why)")
        }
        return try JSON.parse(Array(answer.body.readableBytesView))
    }

    /// The message in an error response; nil if it has none.
    private static func message(_ answer: HTTPClientResponse) -> String? {
        do { return try JSON.parse(Array(answer.body.readableBytesView))["message"]?.string } catch { return nil }
    }

    /// Waits until the master is ready, and returns false on timeout. `tell` gets each new reason for the wait.
    func becomesReady(seconds: Int, _ tell: (String) -> Void = { _ in }) async throws -> Bool {
        let deadline = monotonicMilliseconds() + seconds * 1000
        var last = ""
        repeat {
            do throws(StatusError) {
                let answer = try await client.raw("GET", "/readyz")
                if answer.status == 200 { return true }
                let text = String(buffer: answer.body)
                if text != last { tell(text) }
                last = text
            } catch { last = error.message }
            try await Task.sleep(for: .milliseconds(250))
        } while monotonicMilliseconds() < deadline
        return false
    }

    /// Creates a bootstrap token, and returns the `tern join` command that uses it. For a master, also stores an
    /// encrypted copy of the directory `identity` in the cluster, and puts its key into the command.
    func joinCommand(
        _ role: ServiceFlags.Role, identity: String?, seconds: Int64, description: String,
        limits: TokenLimits = TokenLimits()
    ) async throws -> String {
        if role == .master, let problem = MasterTicket.problem(seconds: seconds) { throw CommandFailure(problem) }
        var random = SystemRandomNumberGenerator()
        let token = BootstrapTokenSecret.random(using: &random)
        let end = seconds == 0 ? nil : Timestamp.text(Timestamp.nowSeconds() + Double(seconds))
        let secret = BootstrapTokenSecret.object(
            token, expiration: end, description: description, limits: limits, joinsWorkers: role == .worker)
        let made = try await client.create(.secrets, namespace: "kube-system", secret)
        let own = try await settings().masters.joined(separator: ",")
        let masters = try await controlPlaneNames().endpoint ?? own
        let hash = try NodeJoin.hash(ofAuthority: authorityPEM)
        // Quotes IPv6 addresses, because some shells treat brackets as a pattern.
        let quoted = masters.contains("[") ? "'\(masters)'" : masters
        let words = ["tern", "join", quoted, "--token", token, "--ca-hash", hash]
        guard role == .master else { return words.joined(separator: " ") }
        guard let identity else { throw CommandFailure("a master's command needs --pki-dir") }
        let key = SealedIdentity.makeKey()
        let id = String(token.prefix(6))
        let sealed = try SealedIdentity.seal(try KeyFiles(directory: identity).contents, key: key, ticket: id)
        for (resource, object) in MasterTicket.objects(id, sealed: sealed, token: made) {
            _ = try await client.create(resource, namespace: "kube-system", object)
        }
        return (words + ["--identity-key", key]).joined(separator: " ")
    }
}
