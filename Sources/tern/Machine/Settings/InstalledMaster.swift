// The master of this machine, from the settings of its service. Commands use it when the operator names no other one.
import API
import Identity
import KVReplica
import NetPKI
import Operations
import Program
import System

package struct InstalledMaster {
    /// The port on which a master serves etcd's client API.
    package var storePort: Int
    /// The master's address as it is written before a port: in brackets if it is IPv6.
    package var address: String
    /// The port of the API server.
    package var port: String
    /// The cluster's identity directory.
    package var identity: String
    package let settings: ServiceFlags

    package init(_ settings: ServiceFlags) {
        self.settings = settings
        address = (settings["--advertise-address"] ?? "127.0.0.1").bracketed
        port = settings["--secure-port"] ?? "6443"
        storePort = Self.storePort(settings)
        identity = settings["--pki-dir"] ?? "\(settings["--data-dir"] ?? MachineServices.defaultDataDirectory)/pki"
    }

    package static func storePort(_ settings: ServiceFlags?) -> Int { Int(settings?["--store-port"] ?? "") ?? 2379 }

    /// The address without brackets.
    package var host: String { address.filter { !"[]".contains($0) } }
    package var server: String { "https://\(hostAndPort)" }
    package var hostAndPort: String { "\(address):\(port)" }

}

extension MachineServices {
    /// The master that is installed on this machine, if any.
    package func master() throws -> InstalledMaster? { try settings(.master).map { InstalledMaster($0) } }

    /// The name under which the data directory lists a master with an address of this machine.
    package func recordedName() throws -> String? {
        try ClusterRecord(try identity())?.members.first { try MachineAddress.isLocal($0.host) }?.name
    }

    /// The cluster's identity directory.
    package func identity() throws -> String { try settings(.master)?["--pki-dir"] ?? "\(dataDir)/pki" }

    /// Writes the administrators' kubeconfigs that are missing. With `overwrite`, replaces existing ones too.
    package func writeKubeconfig(server: String, overwrite: Bool = false) throws {
        try Administrator.write(
            try ClusterIdentity(existing: try identity()), server: server, kubeconfig: "\(configDir)/kubeconfig",
            overwrite: overwrite)
    }

    /// Changes the server in the daily kubeconfig, and nothing else. The one for emergencies keeps this master's own
    /// address, which answers without a majority too.
    package func redirectKubeconfig(to server: String) throws {
        let path: String = "\(configDir)/kubeconfig"
        var text: String = try SavedText.read(path)
        let lines: [Range<String.Index>] = text.ranges(of: #/server: \S+/#)
        guard lines.count == 1 else {
            return printError("\(path) stays as it is: the cluster's server is \(server)")
        }
        text.replaceSubrange(lines[0], with: "server: \(server)")
        try Files.write(
            text, to: Files.realPath(path) ?? path, mode: Files.status(path)?.permissions ?? 0o600, isDurable: true)
    }
}

extension InitialMember {
    /// The host of a master's own entry in its `--initial-cluster`.
    package static func host(of settings: ServiceFlags) -> String? {
        parse(settings["--initial-cluster"] ?? "")?.first { $0.name == settings["--name"] }?.host
    }
}

extension ServiceFlags {
    /// Sets a master's address. A master that listened only on its former address listens on the new one.
    package mutating func moveMaster(to address: String) {
        if let former = self["--advertise-address"], self["--bind-address"] == former {
            self["--bind-address"] = address
        }
        self["--advertise-address"] = address
    }
}
