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

/// A member as a master names it.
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
    /// A wait that exceeds the time after which a silent node stops being Ready.
    private static let silenceSecondsMax = 15

    func settings() async throws -> ClusterSettings {
        ClusterSettings(try await tree(ClusterSettings.path, "the cluster's settings"))
    }

    func members() async throws -> [KnownMember] {
        let status = try await tree("/tern/status", "the cluster's members")
        return (status["members"]?.elements ?? []).compactMap { KnownMember($0) }
    }

    /// Each master's report of itself, but for the one named `absent`; `identity`: the directory that gives access to
    /// it.
    func masterFacts(identity: String, besides absent: String? = nil) async throws -> [MasterFacts] {
        // Masters of the first release do not tell their settings.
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

    /// `facts` with the answers of the one master that this client reaches.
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

    /// Throws when another machine, with another address, is the node of this name. After a restore the masters take
    /// some seconds to notice that a node is gone.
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

    /// A document of the master beside the API.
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

    /// Makes a token, and the command with which other machines join. `identity`: for a master, the directory of which
    /// it gets an encrypted copy.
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
        // Some shells take brackets for a pattern.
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
