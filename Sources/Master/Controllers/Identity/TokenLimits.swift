// Optional limits of a bootstrap token: a single node name, or a number of uses. They are stored as extra keys in the
// token's Secret, which other tools ignore. No I/O.

import API

package struct TokenLimits: Sendable, Hashable {
    private static let members = (node: "tern-node", uses: "tern-uses", users: "tern-used-by")
    package static let usesMax = 1000

    /// The only node that may join with the token; nil: any.
    package var node: String?
    /// The number of certificates that the token gets; nil: any.
    package var uses: Int?
    /// The UIDs of the requests that used it.
    package private(set) var users: [String] = []

    package init(node: String? = nil, uses: Int? = nil) {
        self.node = node
        self.uses = uses
    }

    /// As the Secret has them. A number that cannot be read allows no use.
    package init(_ secret: JSON) {
        func value(_ member: String) -> String? {
            secret["data", member]?.string.map { String(decoding: Base64.bytes($0) ?? [], as: UTF8.self) }
        }
        node = value(Self.members.node)
        uses = value(Self.members.uses).map { Int($0) ?? 0 }
        users = (value(Self.members.users) ?? "").split(separator: ",").map(String.init)
    }

    /// The members for the Secret's `stringData`.
    package var data: [String: String] {
        var data: [String: String] = [:]
        data[Self.members.node] = node
        data[Self.members.uses] = uses.map { "\($0)" }
        return data
    }

    /// For lists of tokens: `node w1, 1 of 1 uses left`; "" without limits.
    package var text: String {
        let left = uses.map { "\(max(0, $0 - users.count)) of \($0) uses left" }
        return [node.map { "node \($0)" }, left].compactMap(\.self).joined(separator: ", ")
    }

    /// Why a request for a node's certificate is refused. One that has used the token already may continue.
    package func refusal(of request: String, for name: String) -> String? {
        if let node, node != name { return "the token is for the node \(node), and this machine's name is \(name)" }
        guard let uses, users.count >= uses, !users.contains(request) else { return nil }
        return "the token was good for \(uses == 1 ? "one machine" : "\(uses) machines"), and is used up: "
            + "'tern token create --join worker' on a master prints a new command"
    }

    /// The Secret with this use noted; nil when uses are not counted, or this one is.
    package func noting(_ request: String, in secret: JSON) -> JSON? {
        guard uses != nil, !users.contains(request) else { return nil }
        var secret = secret
        secret["data", Self.members.users] = .string(
            Base64.encode(Array((users + [request]).joined(separator: ",").utf8)))
        return secret
    }
}
