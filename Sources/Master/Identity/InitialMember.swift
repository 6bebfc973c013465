// The members with which a cluster is founded, and their IDs. No I/O.
import KVReplica
import NetHTTP
import Raft

/// A member of a new cluster as the flag `--initial-cluster` names it.
package struct InitialMember: Hashable, Sendable {
    package var name: String
    package var host: String
    package var port: Int

    package init(name: String, host: String, port: Int) {
        self.name = name
        self.host = host
        self.port = port
    }

    /// Parses `m1=https://10.0.0.1:2380,m2=...`. Returns nil if an entry is malformed or a name occurs twice.
    package static func parse(_ text: String) -> [InitialMember]? {
        var members: [InitialMember] = []
        for part in text.split(separator: ",") {
            let pair = part.split(separator: "=", maxSplits: 1).map(String.init)
            guard pair.count == 2, let scheme = ["https://", "http://"].first(where: { pair[1].hasPrefix($0) }) else {
                return nil
            }
            guard let (host, port) = splitAuthority(String(pair[1].dropFirst(scheme.count))),
                let port, port != 0, !host.contains("[")
            else { return nil }
            members.append(InitialMember(name: pair[0], host: host, port: port))
        }
        return Set(members.map(\.name)).count == members.count && !members.isEmpty ? members : nil
    }

    /// The member's ID: a hash of its name and the cluster's token, so that every master computes the same.
    package func id(token: String) -> PeerID { PeerID(max(1, fnv64("\(token)/\(name)"))) }
}
