// etcd's Cluster service, which lists and changes members. An added member starts as a learner, and asks for promotion
// when it has caught up, unless it was added as a permanent learner. A member has one peer URL here, where etcd allows
// several.
import KVCore
import KVReplica
import NetGRPC
import NetHTTP
import Protobuf
import Raft

extension EtcdService {
    /// Tern's own field, which etcd does not have: marks a member that is a witness, and a request to add one.
    /// A witness votes but stores no keys.
    package static let witnessField: UInt32 = 1001
    /// The name that an added witness gets, because a witness cannot write its own name into the member list.
    static let addedWitnessName = "witness"

    /// Encodes the member list, preceded by the `added` member if given. As in etcd, the header has no revision.
    private func membersResponse(added: PeerID? = nil) -> [UInt8] {
        let members = replica.members()
        return ProtobufWriter.response(header(.zero)) { writer in
            // The list is field 2, except in `MemberAddResponse`, which has the added member there.
            var field: UInt32 = 2
            if let added {
                if let new = members.first(where: { $0.id == added }) { writer.message(2) { write(new, &$0) } }
                field = 3
            }
            for member in members { writer.message(field) { write(member, &$0) } }
        }
    }

    /// Writes the fields of etcd's `Member`: 1 ID, 2 name, 3 peer URLs, 4 client URLs, 5 whether it is a learner.
    private func write(_ member: ReplicaMember, _ writer: inout ProtobufWriter) {
        writer.uint64(1, member.id.rawValue)
        writer.string(2, member.name)
        writer.strings(3, ["\(configuration.peerScheme)://\(Member.authority(member.host, member.port))"])
        writer.strings(4, member.clientURLs.isEmpty ? configuration.clientURLs(member) : member.clientURLs)
        writer.bool(5, member.role == .learner)
        writer.bool(Self.witnessField, member.isWitness)
    }

    func memberList(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        let isLinearizable = try (EtcdRequests.integerFields(message)[1] ?? 0) != 0
        guard isLinearizable else { return call.reply(membersResponse()) }
        replyAsync(call) { [self] () async throws(GRPCStatus) in
            try await catchUp()
            return membersResponse()
        }
    }

    /// Waits until `members()` shows all earlier changes.
    private func catchUp() async throws(GRPCStatus) {
        try await readBarrier()
        // The replica publishes the members only at the end of the loop iteration that completed the barrier. Any
        // further request to the replica waits for that.
        _ = await replica.directory()
    }

    /// The voters that store keys. A witness only votes.
    private func dataVoters(_ members: [ReplicaMember]) -> [ReplicaMember] {
        members.filter { $0.role == .voter && !$0.isWitness }
    }

    /// Adds a member under a random ID. Request fields: 1 peer URLs, 2 whether it stays a learner.
    func memberAdd(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        let address = try peerAddress(EtcdRequests.strings(1, message))
        let isLearner = try (EtcdRequests.integerFields(message)[2] ?? 0) != 0
        let members = replica.members()
        guard !members.contains(where: { $0.host == address.host && $0.port == address.port }) else {
            throw EtcdStatus.peerURLExists
        }
        var id = PeerID(UInt64.random(in: 1 ... .max))
        while members.contains(where: { $0.id == id }) { id = PeerID(UInt64.random(in: 1 ... .max)) }
        let isWitness = try (EtcdRequests.integerFields(message)[Self.witnessField] ?? 0) != 0
        if isWitness {
            guard !members.contains(where: \.isWitness) else { throw EtcdStatus.oneWitness }
            guard dataVoters(members).count >= Configuration.dataVotersMin else { throw EtcdStatus.witnessNeedsData }
        }
        let member = Member(
            id: id, name: isWitness ? Self.addedWitnessName : "", host: address.host, port: address.port,
            staysLearner: isLearner)
        replyAsync(call) { [self, id] () async throws(GRPCStatus) in
            try await mappingErrors { () async throws(ProposeError) in
                try await replica.addMember(member, isWitness: isWitness)
            }
            return membersResponse(added: id)
        }
    }

    /// Changes a member's peer address. Request fields: 1 ID, 2 peer URLs.
    func memberUpdate(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        let address = try peerAddress(EtcdRequests.strings(2, message))
        replyAsync(call) { [self] () async throws(GRPCStatus) in
            // Catches up first, so that the update keeps the name and client URLs that the member has published.
            try await catchUp()
            let old = try requestedMember(message)
            let others = replica.members().filter { $0.id != old.id }
            guard !others.contains(where: { $0.host == address.host && $0.port == address.port }) else {
                throw EtcdStatus.peerURLExists
            }
            let member = Member(
                id: old.id, name: old.name, host: address.host, port: address.port, clientURLs: old.clientURLs,
                staysLearner: old.staysLearner)
            try await mappingErrors { () async throws(ProposeError) in try await replica.updateMember(member) }
            return membersResponse()
        }
    }

    /// Parses the peer URLs of a request, which must be exactly one.
    private func peerAddress(_ urls: [String]) throws(GRPCStatus) -> EtcdURL {
        guard urls.count == 1, let url = urls.first.flatMap({ EtcdURL($0) }) else { throw EtcdStatus.badURLs }
        return url
    }

    /// The member whose ID is field 1 of the request.
    private func requestedMember(_ message: [UInt8]) throws(GRPCStatus) -> ReplicaMember {
        let id = PeerID(UInt64(bitPattern: try EtcdRequests.integerFields(message)[1] ?? 0))
        guard let member = replica.members().first(where: { $0.id == id }) else { throw EtcdStatus.memberNotFound }
        return member
    }

    func memberRemove(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        let member = try requestedMember(message)
        let voters = replica.members().filter { $0.role == .voter }
        guard voters.count > 1 || member.role == .learner else { throw EtcdStatus.notEnoughStarted }
        let members = replica.members()
        let remainingDataVoters = dataVoters(members).filter { $0.id != member.id }.count
        let witnessRemains = !member.isWitness && members.contains(where: \.isWitness)
        if witnessRemains, remainingDataVoters < Configuration.dataVotersMin { throw EtcdStatus.witnessNeedsData }
        replyAsync(call) { [self] () async throws(GRPCStatus) in
            try await mappingErrors { () async throws(ProposeError) in try await replica.removeMember(member.id) }
            return membersResponse()
        }
    }

    /// Makes a learner a voter, and waits up to two seconds for that.
    func memberPromote(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        let member = try requestedMember(message)
        guard member.role == .learner else { throw EtcdStatus.notLearner }
        replyAsync(call) { [self] () async throws(GRPCStatus) in
            do throws(ProposeError) { try await replica.promoteMember(member.id, seconds: 2) } catch {
                // A timeout although there is a leader is taken to mean that the learner has not caught up.
                let isLagging = (error == .noLeader && replica.status.leader != nil) || error == .unknownOutcome
                throw isLagging ? EtcdStatus.learnerNotReady : EtcdStatus.status(error)
            }
            return membersResponse()
        }
    }

    func moveLeader(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        let status = replica.status
        guard status.role == .leader else { throw EtcdStatus.notLeader }
        let id = PeerID(UInt64(bitPattern: try EtcdRequests.integerFields(message)[1] ?? 0))
        if id == status.id { return call.reply(ProtobufWriter.response(header(.zero))) }
        guard status.members.contains(where: { $0.id == id && $0.role == .voter && !$0.isWitness }) else {
            throw EtcdStatus.badTransferee
        }
        replyAsync(call) { [self] () async throws(GRPCStatus) in
            try await mappingErrors { () async throws(ProposeError) in try await replica.transferLeadership(to: id) }
            return ProtobufWriter.response(header(.zero))
        }
    }
}

/// `http://host:port` or `https://host:port`; an IPv6 address is in brackets.
package struct EtcdURL: Hashable, Sendable {
    package var isSecure: Bool
    package var host: String
    package var port: Int

    /// Parses `http://host:port` or `https://host:port`; nil for anything else.
    package init?(_ text: String) {
        guard let scheme = ["https://", "http://"].first(where: { text.hasPrefix($0) }) else { return nil }
        guard let (host, port) = splitAuthority(String(text.dropFirst(scheme.count))), let port, port != 0,
            !host.contains("/")
        else { return nil }
        isSecure = scheme == "https://"
        self.host = host
        self.port = port
    }
}
