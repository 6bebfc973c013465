// The one question that a machine with a secret asks each listed master, and the answers. The asker cannot verify the
// connection yet, so it believes only what the secret has signed. No I/O.
import API
import Objects

/// A listed master that has no data and waits for the others.
package struct EmptyMaster: Hashable, Sendable {
    /// Its entry in `masters`.
    package var entry: String
    /// The sorted list that its command was given.
    package var masters: [String]
    package var name: String
    /// A random ID of this wait. A machine that stops waiting never uses it again.
    package var run: String

    package init(entry: String, masters: [String], name: String, run: String) {
        (self.entry, self.masters, self.name, self.run) = (entry, masters, name, run)
    }

    private func fields(_ nonce: String) -> [String] { ["empty", nonce, entry, name, run] + masters }

    /// The answer to an asker with that token ID. Its nonce keeps a recorded answer from being used again.
    package func answer(tokenID: String, nonce: String, _ secret: ClusterSecret) -> (code: Int, body: JSON) {
        guard tokenID == secret.tokenID else {
            return (tokenID == secret.forWorkers.tokenID ? 503 : FoundingAnswer.otherSecretCode, [:])
        }
        let body: JSON = [
            "entry": .string(entry), "masters": .array(masters.map { .string($0) }), "name": .string(name),
            "run": .string(run), "signature": .string(secret.signature(fields(nonce)))
        ]
        return (200, body)
    }

    fileprivate init?(_ body: JSON, nonce: String, _ secret: ClusterSecret) {
        self.init(
            entry: body[text: "entry"], masters: body[list: "masters"].compactMap(\.string), name: body[text: "name"],
            run: body[text: "run"])
        guard secret.hasSigned(fields(nonce), body[text: "signature"]) else { return nil }
    }
}

/// The hash of a cluster's CA, signed with a secret. It takes the place of `--ca-hash`. The first master stores it in a
/// ConfigMap that the secret's token owns, so it goes when the token expires.
package enum AuthorityProof {
    package static let namespace: String = "kube-system"
    static let namePrefix: String = "tern-proof-"

    package static func name(_ tokenID: String) -> String { namePrefix + tokenID }

    /// `token` is the token's Secret as the API returned it. The object's `data` are a master's answer.
    package static func configMap(caHash: String, _ secret: ClusterSecret, token: JSON) -> JSON {
        let owner: JSON = ["apiVersion": "v1", "kind": "Secret", "name": .string(token.name), "uid": .string(token.uid)]
        return [
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": [
                "name": .string(name(secret.tokenID)), "namespace": .string(namespace), "ownerReferences": [owner]
            ],
            "data": ["caHash": .string(caHash), "signature": .string(secret.signature(["cluster", caHash]))]
        ]
    }

    /// A master's answer to anyone who names a token ID.
    package static func answer(tokenID: String, _ client: any ObjectClient) async -> (code: Int, body: JSON) {
        guard tokenID.utf8.count == 6, tokenID.wholeMatch(of: #/[a-z0-9]+/#) != nil else { return (400, [:]) }
        do throws(StatusError) {
            let data: JSON = try await client.get(.configMaps, namespace: namespace, name: name(tokenID))["data"] ?? [:]
            return (200, ["caHash": .string(data[text: "caHash"]), "signature": .string(data[text: "signature"])])
        } catch { return (error.isNotFound ? 404 : 503, [:]) }
    }
}

package enum FoundingAnswer: Hashable, Sendable {
    /// It takes the parameters `token`, which is the token's ID, and `nonce`.
    package static let path: String = "/tern/founding"
    static let otherSecretCode: Int = 409

    case empty(EmptyMaster)
    /// A master of a cluster that the secret has founded.
    case cluster(caHash: String)
    /// A machine that waits with another secret, or an answer with a wrong signature.
    case otherSecret
    case notReady
    /// A master that does not know the secret, or another server.
    case stranger
    case silent(reason: String)

    package init(code: Int, body: JSON, nonce: String, _ secret: ClusterSecret) {
        switch (code, body["caHash"]?.string) {
        case (200, let hash?):
            self =
                secret.hasSigned(["cluster", hash], body[text: "signature"]) ? .cluster(caHash: hash) : .otherSecret
        case (200, nil): self = EmptyMaster(body, nonce: nonce, secret).map { .empty($0) } ?? .otherSecret
        case (Self.otherSecretCode, _): self = .otherSecret
        case (503, _): self = .notReady
        default: self = .stranger
        }
    }
}
