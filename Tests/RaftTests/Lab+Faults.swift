// Faults of a lab's network and disks, on demand: one-way cuts, late messages, flapping links, lost disks.

import Raft

extension Lab {
    mutating func performFault(_ words: [String], _ peer: PeerID, _ other: PeerID) {
        switch words.first ?? "" {
        case "byhand": peers[peer]?.savesByHand = true
        case "save":
            peers[peer]?.savesByHand = false
            finishSaves(peer)
            drain(peer)
        case "crash":
            peers[peer]?.core = nil
            peers[peer]?.pending = []
        case "restart":
            boot(
                peer, lostThroughIndex: words.count > 3 ? LogIndex(number(words, 3)) : nil,
                mayHaveLostItsDisk: words.last == "newborn")
        case "truncate": peers[peer]?.entries.removeAll { $0.index > LogIndex(other.rawValue) }
        case "join":
            if words.last == "witness" { witnesses.insert(peer) }
            add(peer, .empty)
        case "wipe":
            let nothing = SnapshotMetadata(index: .zero, term: .zero, configuration: .empty)
            peers[peer] = Peer(snapshot: nothing, appliedConfiguration: .empty)
        default: performNetwork(words, peer, other)
        }
    }

    private mutating func performNetwork(_ words: [String], _ peer: PeerID, _ other: PeerID) {
        switch words.first ?? "" {
        case "cut": cuts.formUnion([[peer, other], [other, peer]])
        case "oneway": cuts.insert([peer, other])
        case "isolate": for id in peers.keys { cuts.formUnion([[peer, id], [id, peer]]) }
        case "mend": cuts = []
        case "drop": network = []
        case "flap": flap(peer, other, times: number(words, 3), ticks: number(words, 4))
        case "hold": holds.insert([peer, other])
        case "open": holds.remove([peer, other])
        case "release": release(peer, other)
        default: say("UNKNOWN COMMAND \(words)")
        }
    }

    /// Cuts a link and mends it again, each for `ticks`, as often as `times` says.
    private mutating func flap(_ peer: PeerID, _ other: PeerID, times: UInt64, ticks: UInt64) {
        let before = cuts
        for _ in 0..<times {
            cuts.formUnion([[peer, other], [other, peer]])
            pass(ticks)
            cuts = before
            pass(ticks)
        }
    }

    /// The shell of the sender has finished with a snapshot, whether it arrives or not.
    mutating func putAside(_ message: Message) -> Bool {
        if traces { say("  held: \(words(message))") }
        let message = whole(message)
        late.append(message)
        if case .installSnapshot(let sent) = message.body {
            streamed.insert(message)
            with(message.from) { $0.snapshotSent(to: message.to, through: sent.index) }
        }
        return true
    }

    /// Held messages come after all those that are under way.
    private mutating func release(_ peer: PeerID, _ other: PeerID) {
        holds.remove([peer, other])
        network += late.filter { $0.from == peer && $0.to == other }
        late.removeAll { $0.from == peer && $0.to == other }
    }
}
