// Creates, lists and deletes the bootstrap tokens with which machines join. They are Secrets of kube-system in upstream's
// format; the controllers delete expired ones.
import API
import APIClient
import Controllers
import Identity
import NIOCore
import NetHTTP
import NodeSetup
import Operations
import Program

package struct JoinTokens {
    private let target: ClusterTarget

    package init(_ target: ClusterTarget) { self.target = target }

    /// With a `role`, the text is the whole `tern join` command. `seconds` is 0 for a token that never expires.
    package func create(
        for role: ServiceFlags.Role?, seconds: Int64, description: String, limits: TokenLimits, showsTokenAlone: Bool
    ) async throws -> CommandReport {
        let identity = role == .master ? try target.identity() : nil
        let connection = try await target.connect()
        if let role {
            let command = try await connection.joinCommand(
                role, identity: identity, seconds: seconds, description: description, limits: limits)
            return CommandReport(command, ["command": .string(command), "role": .string(role.rawValue)])
        }
        let hash = try await connection.authorityHash()
        let token = try await connection.createToken(seconds: seconds, description: description, limits: limits).token
        let servers = (target.hasKeys ? try target.firstServers() : connection.servers).joined(separator: ",")
        let command = """
            tern worker --server \(servers) --token \(token) \\
              --ca-cert-hash \(hash) --name $(hostname) --data-dir /var/lib/tern --node-ip ADDRESS
            """
        return CommandReport(
            showsTokenAlone ? token : command,
            ["token": .string(token), "caHash": .string(hash), "servers": .string(servers)])
    }

    package func list() async throws -> CommandReport {
        let tokens = try await secrets(try await target.connect()).map { secret in
            func value(_ key: String) throws -> String {
                String(decoding: try Base64.decode(secret["data", key]?.string ?? ""), as: UTF8.self)
            }
            return (
                token: "\(try value("token-id")).\(try value("token-secret"))", end: try value("expiration"),
                description: try value("description"), limits: TokenLimits(secret).text
            )
        }
        let rows = tokens.map {
            [
                $0.token, $0.end.isEmpty ? "<never>" : $0.end,
                $0.description + ($0.limits.isEmpty ? "" : " (\($0.limits))")
            ]
        }
        let entries: [JSON] = tokens.map {
            [
                "token": .string($0.token), "expires": JSON(orNull: $0.end.isEmpty ? nil : $0.end),
                "description": .string($0.description), "limits": .string($0.limits)
            ]
        }
        return CommandReport(TextTable(["TOKEN", "EXPIRES", "DESCRIPTION"], rows).text, ["tokens": .array(entries)])
    }

    /// `tokens` are whole tokens, or their IDs.
    package func delete(_ tokens: [String], consent: Consent) async throws {
        let ids = tokens.map { String($0.prefix { $0 != "." }) }
        if let wrong = ids.first(where: { $0.wholeMatch(of: #/[a-z0-9]{6}/#) == nil }) {
            throw CommandFailure("'\(wrong)' is no token: 'tern token list' shows them")
        }
        let connection = try await target.connect()
        try consent.obtain("No further machine can join with the tokens \(ids.joined(separator: ", ")).")
        for id in ids {
            do throws(StatusError) {
                try await connection.client.delete(
                    .secrets, namespace: "kube-system", name: "bootstrap-token-\(id)", DeleteOptions())
                printLine("token \(id) deleted")
            } catch {
                guard error.isNotFound else { throw error }
                printLine("the cluster has no token \(id); 'tern token list' shows those that it has")
            }
        }
    }

    private func secrets(_ connection: ClusterConnection) async throws -> [JSON] {
        let options = ListOptions(fieldSelector: "type=\(BootstrapTokenSecret.type)")
        return try await connection.client.list(.secrets, namespace: "kube-system", options).items
    }
}

extension ClusterConnection {
    fileprivate func createToken(
        seconds: Int64, description: String, limits: TokenLimits, joinsWorkers: Bool = true
    ) async throws -> (token: String, secret: JSON) {
        var random = SystemRandomNumberGenerator()
        let token = BootstrapTokenSecret.random(using: &random)
        let expiration = seconds == 0 ? nil : Timestamp.text(Timestamp.nowSeconds() + Double(seconds))
        let secret = BootstrapTokenSecret.object(
            token, expiration: expiration, description: description, limits: limits, joinsWorkers: joinsWorkers)
        return (token, try await client.create(.secrets, namespace: "kube-system", secret))
    }

    /// The hash of the CA that the masters show to a joining machine. A kubeconfig may trust another one, or several.
    fileprivate func authorityHash() async throws -> String {
        let response = try await client.raw("GET", "/tern/ca")
        guard response.status == 200 else {
            throw CommandFailure("the master does not tell its CA: it answers \(response.status)")
        }
        return try NodeJoin.hash(ofAuthority: String(buffer: response.body))
    }

    /// Lets machines join with the masters' `secret`, and with the workers' that follows from it. Objects that an
    /// interrupted command has made stay as they are. The masters' secret ends once `masterCount` masters have joined.
    func accept(_ secret: ClusterSecret, masterCount: Int, identity: String) async throws {
        let hash: String = try await authorityHash()
        let lifetimes: [(ClusterSecret, Int64)] = [
            (secret.forWorkers, BootstrapTokenSecret.workerSeconds), (secret, MasterTicket.secondsDefault)
        ]
        for (secret, seconds) in lifetimes {
            var object: JSON = BootstrapTokenSecret.object(
                secret.token, expiration: Timestamp.text(Timestamp.nowSeconds() + Double(seconds)),
                description: "the \(secret.role.rawValue)s' secret", joinsWorkers: secret.role == .worker)
            if secret.role == .master {
                object["stringData", BootstrapToken.masterCountKey] = .string("\(masterCount)")
            }
            let token: JSON = try await ensure(.secrets, object)
            if let key = secret.identityKey {
                for (resource, object) in try ticket(secret.tokenID, key: key, token: token, identity: identity) {
                    _ = try await ensure(resource, object)
                }
            }
            // The proof comes last, because the waiting machines join as soon as they see it.
            _ = try await ensure(.configMaps, AuthorityProof.configMap(caHash: hash, secret, token: token))
        }
    }

    private func ensure(_ resource: GroupVersionResource, _ object: JSON) async throws(StatusError) -> JSON {
        do throws(StatusError) { return try await client.create(resource, namespace: "kube-system", object) } catch {
            guard error.isAlreadyExists else { throw error }
            return try await client.get(resource, namespace: "kube-system", name: object.name)
        }
    }

    /// A Secret with the encrypted identity, and the RBAC objects that let this token read it.
    private func ticket(
        _ tokenID: String, key: String, token: JSON, identity: String
    ) throws -> [(resource: GroupVersionResource, object: JSON)] {
        let sealed = try SealedIdentity.seal(try KeyFiles(directory: identity).contents, key: key, ticket: tokenID)
        return MasterTicket.objects(tokenID, sealed: sealed, token: token)
    }

    /// Creates a bootstrap token, and returns the `tern join` command that uses it. For a master, also stores an
    /// encrypted copy of the directory `identity` in the cluster, and puts its key into the command.
    func joinCommand(
        _ role: ServiceFlags.Role, identity: String?, seconds: Int64, description: String,
        limits: TokenLimits = TokenLimits()
    ) async throws -> String {
        if role == .master, let problem = MasterTicket.problem(seconds: seconds) { throw CommandFailure(problem) }
        let (token, created) = try await createToken(
            seconds: seconds, description: description, limits: limits, joinsWorkers: role == .worker)

        let masterList = try await settings().masters.joined(separator: ",")
        let names: ControlPlaneNames = try await controlPlaneNames()
        // Only a second machine can find out that the network does not carry a shared address.
        let masters: String = names.endpoint.map { names.endpointIsShared ? "\($0),\(masterList)" : $0 } ?? masterList
        let hash = try await authorityHash()
        // Quotes IPv6 addresses, because some shells treat brackets as a pattern.
        let quoted = masters.contains("[") ? "'\(masters)'" : masters
        let words = ["tern", "join", quoted, "--token", token, "--ca-hash", hash]
        guard role == .master else { return words.joined(separator: " ") }
        guard let identity else { throw CommandFailure("a master's command needs --pki-dir") }
        let key = SealedIdentity.makeKey()
        for (resource, object) in try ticket(String(token.prefix(6)), key: key, token: created, identity: identity) {
            _ = try await client.create(resource, namespace: "kube-system", object)
        }
        return (words + ["--identity-key", key]).joined(separator: " ")
    }
}
