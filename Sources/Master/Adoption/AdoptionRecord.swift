// The file in which a machine records how far its control plane has been swapped. A command writes the next phase before
// it acts, so that a later command knows which data may have been served. No I/O.
import API

/// A machine that runs a member of etcd, or a master.
package struct ControlMachine: Hashable, Sendable, Codable {
    package static let storePort: Int = 2379
    package var name: String
    package var address: String

    package init(name: String, address: String) { (self.name, self.address) = (name, address) }

    package var peerURL: String { "https://\(address.bracketed):2380" }
    /// Its entry in `--initial-cluster`.
    package var entry: String { "\(name)=\(peerURL)" }
}

package struct AdoptionRecord: Hashable, Sendable, Codable {
    package enum Phase: String, Sendable, Codable {
        /// kubeadm's components may be stopped. No master has started here.
        case leavingKubeadm
        /// A master may have served here, so etcd's data is out of date.
        case tern
        /// The master may be stopped. etcd has not started here.
        case leavingTern
        /// etcd may have served here, so the master's data is out of date.
        case returning
    }

    package var phase: Phase = .leavingKubeadm
    package var own: ControlMachine
    /// The machines of the kubeadm cluster, in the order of their names.
    package let adopted: [ControlMachine]
    /// The machines that take part in the current swap.
    package var machines: [ControlMachine]
    /// The ID of the etcd cluster that was adopted.
    package var etcdCluster: UInt64
    package var etcdDirectory: String
    package var apiPort: Int
    /// The flags that are the same on every master.
    package var flags: [String]
    /// kube-apiserver's EncryptionConfiguration.
    package var encryptionFile: String?
    /// The names in the API's certificate beside those that every master has.
    package var extraNames: [String] = []
    package var endpoint: String?
    /// What kube-apiserver serves, and so what may be given back to it.
    package var known: KnownKinds = KnownKinds()
    /// kube-apiserver's version. Records of builds before `41be169d` lack it.
    package var version: String?
    /// True from the import until the first master has been ready.
    package var isOnTrial: Bool?
    /// The ID of the etcd cluster that this machine has made on the way back.
    package var returnedCluster: UInt64?
    /// The machines that have yet to vote in the store that this one has made, in either direction. Until then they
    /// could go back without it.
    package var followers: [ControlMachine]?
    /// The master's data directory.
    package var dataDirectory: String?
    /// True once this machine's master has been ready. From then on, a missing store may have had acknowledged writes.
    package var hasServed: Bool?

    package init(_ settings: MasterSettings, machines: [ControlMachine], etcdCluster: UInt64) {
        own = settings.machine
        adopted = machines.sorted { $0.name < $1.name }
        self.machines = adopted
        self.etcdCluster = etcdCluster
        etcdDirectory = settings.etcdDirectory
        apiPort = settings.apiPort
        flags = settings.flags
        endpoint = settings.endpoint
        encryptionFile = settings.encryptionFile
    }

    /// The minor number of a version such as `v1.34.3`.
    package static func minor(of version: String) -> Int? {
        let parts: [Substring] = version.split(separator: ".")
        return parts.count > 1 && parts[0] == "v1" ? Int(parts[1]) : nil
    }

    /// Returns the kinds and fields that this kube-apiserver keeps. An unknown version counts as the oldest.
    package func kept(by server: StaticPod) -> KnownKinds {
        let versions: [String] = [version ?? ""] + server.image.split(byte: ":").map(String.init)
        let minor: Int = versions.compactMap(Self.minor).first ?? 0
        return known.without(FeatureGates(server["feature-gates"] ?? "").closedFields(minor: minor))
    }

    /// The machine that converts the data. The others stop before it, and join it afterwards.
    package var first: ControlMachine { machines.first ?? own }
    package var isFirst: Bool { first == own }
    package var others: [ControlMachine] { machines.filter { $0 != own } }
}
