// Optional limits of a bootstrap token: a single node name, or a number of uses. They are stored as extra keys in the
// token's Secret, which other tools ignore. No I/O.

import API

package struct TokenLimits: Sendable, Hashable {
    private static let secretKeys = (node: "tern-node", uses: "tern-uses", users: "tern-used-by")
    /// The highest number of uses that a new token may be given.
    package static let usesMax = 1000

    /// The only node that may join with the token; nil allows any node.
    package var node: String?
    /// The number of certificate requests that the token may be used for; nil for no limit.
    package var uses: Int?
    /// The UIDs of the certificate requests that have used the token.
    package private(set) var users: [String] = []

    package init(node: String? = nil, uses: Int? = nil) {
        self.node = node
        self.uses = uses
    }

    /// Reads the limits from the token's Secret. An invalid number of uses counts as 0.
    package init(_ secret: JSON) {
        func value(_ key: String) -> String? {
            secret["data", key]?.string.map { String(decoding: Base64.bytes($0) ?? [], as: UTF8.self) }
        }
        node = value(Self.secretKeys.node)
        uses = value(Self.secretKeys.uses).map { max(0, Int($0) ?? 0) }
        users = (value(Self.secretKeys.users) ?? "").split(separator: ",").map(String.init)
    }

    /// The members for the Secret's `stringData`.
    package var data: [String: String] {
        var data: [String: String] = [:]
        data[Self.secretKeys.node] = node
        data[Self.secretKeys.uses] = uses.map { "\($0)" }
        return data
    }

    /// The limits as shown in token listings, such as `node w1, 1 of 1 uses left`; "" if there are none.
    package var text: String {
        let usesLeft = uses.map { "\(max(0, $0 - users.count)) of \($0) uses left" }
        return [node.map { "node \($0)" }, usesLeft].compactMap(\.self).joined(separator: ", ")
    }

    /// Returns the reason why the limits forbid a certificate request, or nil if they allow it. `request` is the
    /// request's UID; a request that has already been counted is not counted again.
    package func refusal(of request: String, for name: String) -> String? {
        if let node, node != name { return "the token is for the node \(node), and this machine's name is \(name)" }
        guard let uses, users.count >= uses, !users.contains(request) else { return nil }
        return "the token was good for \(uses == 1 ? "one machine" : "\(uses) machines"), and is used up: "
            + "'tern token create --join worker' on a master prints a new command"
    }

    /// Returns the Secret with this use recorded, or nil if uses are unlimited or this request is already recorded.
    package func recordingUse(_ request: String, in secret: JSON) -> JSON? {
        guard uses != nil, !users.contains(request) else { return nil }
        var secret = secret
        secret["data", Self.secretKeys.users] = .string(
            Base64.encode(Array((users + [request]).joined(separator: ",").utf8)))
        return secret
    }
}
