// Prevents a joining machine from taking the name or an address of a live node. Otherwise two machines would run the
// same pods, and a join token would give access to the Secrets of any node. No I/O.

import API

/// An existing node, with the facts that the check of a joining machine needs.
package struct KnownNode: Sendable, Hashable {
    /// How long a silent node keeps its name and its addresses, in milliseconds.
    package static let reservationMilliseconds: Int64 = 300_000

    package var name: String
    package var address: String
    package var isReady: Bool
    /// Milliseconds since its kubelet's last heartbeat.
    package var silence: Int64

    package init(name: String, address: String, isReady: Bool, silence: Int64) {
        self.name = name
        self.address = address
        self.isReady = isReady
        self.silence = silence
    }

    /// Whether the node still holds its name and addresses.
    package var holdsItsName: Bool { isReady || silence < Self.reservationMilliseconds }

    /// A phrase for messages, such as `at 10.0.0.4 and is Ready`.
    fileprivate var state: String {
        (address.isEmpty ? "" : "at \(address) ") + "and "
            + (isReady ? "is Ready" : "was there \(silence / 1000) s ago")
    }
}

/// The names that recently got a certificate, whose Nodes may not exist yet. Valid for one leader's term.
package struct GrantedNames: Sendable {
    package struct Grant: Sendable, Hashable {
        /// The name of the certificate request.
        package var request: String
        /// The UID of the certificate request.
        package var uid: String
        /// When the certificate was granted, in milliseconds since 1970.
        package var at: Int64

        package init(_ request: JSON, at: Int64) {
            self.request = request.name
            uid = request.uid
            self.at = at
        }
    }
    private var grants: [String: Grant] = [:]
    /// Names about which a decision is in progress.
    private var beingDecided: Set<String> = []
    /// Whether the certificates that earlier leaders approved have been loaded.
    package private(set) var hasLoadedEarlierGrants = false

    package init() {}

    /// Marks a node name as being decided. Returns false if another request for the name is already being decided.
    package mutating func begin(_ node: String) -> Bool { beingDecided.insert(node).inserted }
    package mutating func end(_ node: String) { beingDecided.remove(node) }

    package mutating func record(_ grant: Grant, for node: String) {
        if let existing = grants[node], existing.at > grant.at { return }
        grants[node] = grant
    }

    mutating func recordEarlier(_ all: [(node: String, grant: Grant)]) {
        for entry in all { record(entry.grant, for: entry.node) }
        hasLoadedEarlierGrants = true
    }

    /// The latest grant for a node name; nil if there is none within `KnownNode.reservationMilliseconds`.
    package mutating func grant(for node: String, now: Int64) -> Grant? {
        grants = grants.filter { now &- $0.value.at < KnownNode.reservationMilliseconds }
        return grants[node]
    }

    /// Frees the name of a deleted node.
    package mutating func forget(node: String) { grants[node] = nil }
    /// Frees the name of a certificate request that was deleted, or whose Node has registered.
    package mutating func forget(request uid: String) { grants = grants.filter { $0.value.uid != uid } }
}

/// Decides whether a joining machine may use a node name. The messages are shown to the machine's operator.
package enum NodeNamePlan {
    private static let renameAdvice = "choose another --name for this machine"

    /// Returns the reason why the machine may not use `name`, or nil if it may. `grant` is the latest certificate for
    /// the name, whose Node may not be registered yet.
    /// `node` is the existing node of that name. `taken` holds the names of masters and other servers.
    package static func refusal(
        _ name: String, for request: JSON, node: KnownNode?, grant: GrantedNames.Grant?, taken: TakenNames, now: Int64
    ) -> String? {
        let isValidName = name.utf8.allSatisfy {
            $0 == UInt8(ascii: "-") || $0 == UInt8(ascii: ".") || $0.isLowercaseLetterOrDigit
        }
        if name.isEmpty || !isValidName { return "'\(name)' is no name of a node: \(renameAdvice)" }
        if taken.names.contains(name) { return "clients find other servers under the name \(name): \(renameAdvice)" }
        if taken.masters.keys.contains(where: { $0.lowercased() == name }) {
            return "a master \(name) exists: \(renameAdvice). On the master itself, run "
                + "'tern worker --identity-dir PKI' without a token, where PKI is the master's identity directory, "
                + "or 'tern master --worker'"
        }
        if let node, node.holdsItsName {
            return "a node \(name) exists \(node.state): \(renameAdvice). If this machine is that node, "
                + "set up anew, or replaces it, run 'kubectl delete node \(name)' first"
        }
        guard let grant, grant.uid != request.uid else { return nil }
        return "a machine got the certificate of the node \(name) \(max(0, now &- grant.at) / 1000) s ago: "
            + "\(renameAdvice). If it was this machine, run 'kubectl delete csr \(grant.request)' first"
    }
}

extension UInt8 {
    fileprivate var isLowercaseLetterOrDigit: Bool {
        let digits = UInt8(ascii: "0")...UInt8(ascii: "9")
        let letters = UInt8(ascii: "a")...UInt8(ascii: "z")
        return digits.contains(self) || letters.contains(self)
    }
}
