// The end of a path that a worker tries: what it sends there, and which answer is the right one.
import API
import Glibc
import Health
import KernelNetwork
import NetDNS

struct TrialTarget: Hashable {
    enum Path: Hashable {
        case dns, api, service
        /// To the cluster's DNS over TCP, which carries the answers that are too large for a datagram.
        case largeDNS
        /// To the trial pod of another node.
        case pods(TrialPeer)
        /// To a port of another node that lies among the node ports, and that no Service has. That node passes it to
        /// its trial pod, or refuses it.
        case nodePort(TrialPeer, UInt16)
        /// To the API port of a master.
        case master(UInt16)
    }

    let path: Path
    let address: IPAddress

    init(_ path: Path, _ address: IPAddress) { (self.path, self.address) = (path, address) }

    var trial: NodeTrial {
        switch path {
        case .dns, .largeDNS: .dns
        case .api, .service: .service
        case .pods: .podNetwork
        case .nodePort: .nodePorts
        case .master: .masters
        }
    }

    var peer: TrialPeer? {
        switch path {
        case .dns, .largeDNS, .api, .service, .master: nil
        case .pods(let peer), .nodePort(let peer, _): peer
        }
    }

    /// The failure of this target, for which `cause` is the reason.
    func failure(_ cause: String, _ grade: TrialFailure.Grade = .failing) -> TrialFailure {
        let (kind, peer, name): (TrialFailure.Path, String?, String) =
            switch path {
            case .dns: (.dns, nil, "the cluster's DNS at \(address)")
            case .largeDNS: (.largeDNS, nil, "the cluster's DNS over TCP, which large answers need")
            case .api: (.api, nil, "the Service kubernetes at \(address)")
            case .service: (.service, nil, "the probe Service at \(address)")
            case .pods(let peer): (.pods, peer.name, "pods on \(peer.name) (\(address))")
            case .nodePort(let peer, let port):
                (.nodePorts, peer.name, "node ports on \(peer.name) (\(address.host):\(port))")
            case .master(let port): (.master, address.description, "the master at \(address.host):\(port)")
            }
        return TrialFailure("\(name): \(cause)", path: kind, peer: peer, grade: grade)
    }

    /// Only a trial pod and a master take a full packet without complaint.
    func attempt(asking question: DNSQuestion) -> PathAttempt {
        switch path {
        case .dns: PathAttempt(to: address, port: 53, .datagram(encodeDNSQuery(id: .random(in: 0 ... .max), question)))
        case .largeDNS: PathAttempt(to: address, port: 53)
        case .api: PathAttempt(to: address, port: 443)
        case .service: PathAttempt(to: address, port: TrialPod.port)
        case .pods: PathAttempt(to: address, port: TrialPod.port, .fullPacket)
        case .nodePort(_, let port): PathAttempt(to: address, port: port, .fullPacket, isForTrialPod: true)
        case .master(let port): PathAttempt(to: address, port: port, .fullPacket)
        }
    }

    /// Why an attempt has failed; nil if it has succeeded.
    func cause(of ending: PathAttempt.Ending) -> String? {
        switch (path, ending) {
        case (.nodePort, .failed(ECONNREFUSED)): return nil
        case (_, .failed(let code)): return String(cString: strerror(code)).lowercased()
        case (.dns, .answered(let bytes)):
            // The response code is in the fourth byte.
            let code: UInt8 = bytes.count > 3 ? bytes[3] & 0x0f : DNSCode.formatError
            if code == DNSCode.nameError { return "it does not know the Service kubernetes" }
            return code == DNSCode.noError ? nil : "response code \(code)"
        case (_, .answered): return nil
        }
    }
}
