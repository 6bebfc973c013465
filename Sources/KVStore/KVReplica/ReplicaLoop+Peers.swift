// Passes the events of the peer transport to the core.
import KVCore
import Raft
import Synchronization
import System

extension ReplicaLoop {
    var transportEvents: PeerTransportEvents {
        PeerTransportEvents(
            received: { [self] message, peer in
                guard !awaitsFoundingCheck else { return }
                counters.messagesReceivedTotal += 1
                let now = Clock.milliseconds()
                // A promise not to vote, which this message may ask for, must count from now.
                if configuration.raft.leaseReads { core.updateClock(now) }
                // Gives the core the current time, in case the loop was idle.
                core.wake(at: now)
                core.receive(message, from: peer)
                if case .directory(let index, let members) = message { learnAddress(of: peer, members, at: index) }
            },
            delivered: { [self] peer, lane in core.noteDelivery(from: peer, in: lane) },
            batchEnded: { [self] in processOutputsSoon() },
            dropped: { [self] peer in core.unreachable(peer) },
            connected: { [self] peer in
                counters.connectionsTotal += 1
                core.connected(to: peer)
                sendDirectory(to: peer)
                processOutputs()
            },
            connectionLost: { [self] peer in lostConnection(to: peer) },
            directory: { [self] in
                let members = core.members.filter { core.raft.configuration.contains($0.id) }
                return PeerDirectory(
                    cluster: configuration.clusterID, members: members, witness: core.raft.configuration.witness)
            },
            founding: { [self] inquiry, reply in answer(inquiry, reply) },
            reentry: { [self] reentryRequest, reply in
                guard let readmit = readmission.withLock({ $0 }) else {
                    return reply(.refused("the member has not started yet"))
                }
                Task { reply(await readmit.ask(reentryRequest.member)) }
            },
            isStranger: { [self] peer in core.raft.isStranger(peer) },
            superseded: { [self] peer, cluster in exitAsSuperseded(by: cluster, peer) })
    }

    private func lostConnection(to peer: PeerID) {
        core.connectionLost(to: peer)
        processOutputs()
    }
}
