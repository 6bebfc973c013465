// Decides for each other node whether pod traffic goes through WireGuard (decision 0090). A pair switches after a
// handshake, so that no packet is lost, and goes back only when both workers have lost the flag. No fault, and no
// missing annotation, makes a worker with the flag send clear text again. No I/O.
import API

package struct EncryptionSwitch: Equatable, Sendable {
    /// It only advances while the worker has the flag.
    package enum Phase: String, Sendable {
        /// Nodes that have not switched get clear text.
        case open
        /// This node sends no clear text, also not to new nodes.
        case required
        /// No node sends clear text, so this one accepts none.
        case closed
    }

    package struct Plan: Equatable, Sendable {
        /// The nodes that get no clear text. One without a key gets nothing.
        package var encrypted: Set<String> = []
        /// The worker publishes this stage once the kernel follows the plan; nil if no node needs its tunnel.
        package var stage: TunnelOffer.Stage?
        /// The pairs that should be encrypted and are not. Both ends find the same words.
        package var troubles: [String] = []
    }

    package let node: String
    package let hasFlag: Bool
    package private(set) var phase: Phase
    /// The last keys of the nodes that have switched. A restore may take the keys from the Nodes for a moment.
    private var switched: [String: TunnelKey] = [:]

    package init(node: String, hasFlag: Bool, phase: Phase) {
        (self.node, self.hasFlag, self.phase) = (node, hasFlag, hasFlag ? phase : .open)
    }

    /// Reads `tree`; nil if it is damaged.
    package init?(node: String, hasFlag: Bool, _ tree: JSON) {
        guard let phase = tree["phase"]?.string.flatMap(Phase.init) else { return nil }
        self.init(node: node, hasFlag: hasFlag, phase: phase)
        switched = (tree["switched"]?.stringMap ?? [:]).compactMapValues { TunnelKey($0) }
    }

    package var tree: JSON { ["phase": .string(phase.rawValue), "switched": JSON(switched.mapValues(\.description))] }

    /// The keys of the peers, by name. WireGuard tells peers apart by key and address, so a Node that repeats either
    /// from this node or an older one has no key.
    package func keys(of peers: [OverlayPeer], own: TunnelKey?, at address: IPAddress) -> [String: TunnelKey] {
        var (keys, taken, addresses): ([String: TunnelKey], Set<TunnelKey?>, Set<IPAddress>) = ([:], [own], [address])
        for peer in peers.sorted(by: { ($0.since, $0.node) < ($1.since, $1.node) }) {
            guard let key = peer.offer?.key ?? switched[peer.node], !taken.contains(key),
                addresses.insert(peer.addresses[0]).inserted
            else { continue }
            taken.insert(key)
            keys[peer.node] = key
        }
        return keys
    }

    /// `peers` are all other nodes, and `answered` the keys with which a handshake has succeeded.
    package mutating func step(_ peers: [OverlayPeer], keys: [String: TunnelKey], answered: Set<TunnelKey>) -> Plan {
        var plan = Plan()
        plan.encrypted = Set(peers.filter { encrypts($0, keys[$0.node].map(answered.contains) ?? false) }.map(\.node))
        let earlier: [String: TunnelKey] = switched.filter { plan.encrypted.contains($0.key) }
        switched = earlier.merging(keys.filter { plan.encrypted.contains($0.key) }) { $1 }
        if hasFlag, phase != .closed, plan.encrypted.count == peers.count {
            phase = peers.allSatisfy { $0.offer?.stage == .required } ? .closed : .required
        }
        plan.stage = stage(among: peers.compactMap(\.offer))
        guard plan.stage != .ended, plan.stage != nil else { return plan }
        plan.troubles = peers.compactMap { trouble($0, plan.encrypted.contains($0.node), hasKey: keys[$0.node] != nil) }
        return plan
    }

    private func encrypts(_ peer: OverlayPeer, _ hasAnswered: Bool) -> Bool {
        if phase != .open || peer.offer?.stage == .required { return true }
        guard hasFlag || peer.offer?.hasFlag == true else { return false }
        // A node that has ended may remove its device at any time.
        return switched[peer.node] != nil || (hasAnswered && peer.offer?.stage != .ended)
    }

    private func stage(among offers: [TunnelOffer]) -> TunnelOffer.Stage? {
        if hasFlag { return phase == .open ? .wanted : .required }
        if offers.contains(where: \.hasFlag) { return .ending }
        return offers.contains { $0.stage == .ending } ? .ended : nil
    }

    private func trouble(_ peer: OverlayPeer, _ isEncrypted: Bool, hasKey: Bool) -> String? {
        let cause: String
        if peer.offer == nil {
            cause = "\(peer.node) has published no key"
        } else if !hasKey {
            cause = "\(peer.node) has the key or the address of another node"
        } else if isEncrypted {
            return nil
        } else {
            cause = hasFlag || peer.offer?.hasFlag == true ? "no handshake has succeeded" : "neither has the flag"
        }
        let pair: String = [node, peer.node].sorted().joined(separator: " and ")
        return "\(pair) exchange \(isEncrypted ? "no pod traffic" : "pod traffic in clear text"): \(cause)"
    }
}
