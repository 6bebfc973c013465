// The cluster keys that a node uses, as reported in an annotation of its Node. The command that rotates a key reads it
// to learn when every node has the new key. Pure.

package struct NodeKeys: Hashable, Sendable {
    package static let annotation = "tern.local/keys"
    /// A field that masters add to the cluster settings that they send to nodes; it is not part of the annotation. It
    /// holds the CA certificates as PEM, the signing CA first.
    package static let authorities = "authorities"
    /// The field, next to `authorities`, that holds the ID of the key that signs tokens.
    package static let tokenKey = "tokenKey"
    /// Where a node that was off for long posts its expired certificate.
    package static let returnPath: String = "/tern/return"

    /// The fingerprints of the CAs that the node trusts.
    package var trusted: [String] = []
    /// The fingerprints of the CAs that signed the node's own certificates.
    package var issuers: [String] = []
    /// The ID of the key that signed the service account tokens of the node's pods.
    package var tokens = ""

    package init(trusted: [String] = [], issuers: [String] = [], tokens: String = "") {
        (self.trusted, self.issuers, self.tokens) = (trusted, issuers, tokens)
    }

    /// The list-valued properties, with their names in the annotation.
    private static let listFields: [(String, any WritableKeyPath<Self, [String]> & Sendable)] = [
        ("trusted", \.trusted), ("issuers", \.issuers)
    ]

    /// Parses the Node's annotation; nil if the node does not report its keys.
    package init?(_ node: JSON) {
        guard let text = node.annotations[Self.annotation] else { return nil }
        for part in text.split(separator: " ") {
            let pair = part.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard pair.count == 2 else { continue }
            if pair[0] == "tokens" { tokens = String(pair[1]) }
            for (name, path) in Self.listFields where pair[0] == name {
                self[keyPath: path] = pair[1].split(separator: ",").map(String.init)
            }
        }
    }

    /// The value of the annotation: `trusted=a,b issuers=a tokens=id`.
    package var text: String {
        let lists = Self.listFields.map { "\($0)=\(self[keyPath: $1].joined(separator: ","))" }
        return (lists + ["tokens=\(tokens)"]).joined(separator: " ")
    }
}
