// The master of this machine, from the settings of its service. Commands use it when the operator names no other one.
import API
import Identity
import NetPKI
import NodeSetup
import Operations
import System

struct InstalledMaster {
    /// The port on which a master serves etcd's client API.
    var storePort: Int
    /// The master's address as it is written before a port: in brackets if it is IPv6.
    var address: String
    /// The port of the API server.
    var port: String
    /// The cluster's identity directory.
    var identity: String

    /// The master that is installed on this machine, if any.
    static func current() throws -> InstalledMaster? {
        let file = "\(MachineServices.defaultSettingsDirectory)/master.env"
        guard Files.exists(file), let settings = ServiceFlags(.master, file: try Files.text(file)) else { return nil }
        return InstalledMaster(settings)
    }

    init(_ settings: ServiceFlags) {
        address = (settings["--advertise-address"] ?? "127.0.0.1").bracketed
        port = settings["--secure-port"] ?? "6443"
        storePort = Self.storePort(settings)
        identity = settings["--pki-dir"] ?? "\(settings["--data-dir"] ?? MachineServices.defaultDataDirectory)/pki"
    }

    static func storePort(_ settings: ServiceFlags?) -> Int { Int(settings?["--store-port"] ?? "") ?? 2379 }

    /// The address without brackets.
    var host: String { address.filter { !"[]".contains($0) } }
    var server: String { "https://\(address):\(port)" }

    func open() throws -> ClusterAccess.Connection {
        try ClusterAccess(identity: identity, servers: ["\(address):\(port)"]).open()
    }
}

extension Layout {
    /// Returns the development cluster's layout. If there is none, returns nil if this machine has an installed service
    /// of that role or, for a worker, a containerd socket (as in a container without systemd). Otherwise throws.
    static func current(unlessInstalled role: ServiceFlags.Role) throws -> Layout? {
        do { return try current() } catch let error as CommandFailure {
            let file = "\(MachineServices.defaultSettingsDirectory)/\(role.rawValue).env"
            let isInstalled = Files.exists(file) || (role == .worker && Files.exists(Containerd.socket))
            guard isInstalled else { throw error }
            return nil
        }
    }

    /// As `current(unlessInstalled: .master)`, for a command that reads the cluster's keys: throws unless this user may.
    static func administered() throws -> Layout? {
        let (layout, reason) = (try current(unlessInstalled: .master), "to read the cluster's identity")
        if let layout { try layout.requireRights(reason) } else { try requireRoot(reason) }
        return layout
    }
}

extension MachineServices {
    /// Writes the administrators' kubeconfigs that are missing. With `overwrite`, replaces existing ones too.
    func writeKubeconfig(server: String, overwrite: Bool = false) throws {
        try Administrator.write(
            try ClusterIdentity(existing: "\(dataDir)/pki"), server: server, kubeconfig: "\(configDir)/kubeconfig",
            overwrite: overwrite)
    }

    /// Changes the server in the daily kubeconfig, and nothing else. The one for emergencies keeps this master's own
    /// address, which answers without a majority too.
    func redirectKubeconfig(to server: String) throws {
        let path: String = "\(configDir)/kubeconfig"
        var text: String = try Files.text(path)
        let lines: [Range<String.Index>] = text.ranges(of: #/server: \S+/#)
        guard lines.count == 1 else {
            return printError("\(path) stays as it is: the cluster's server is \(server)")
        }
        text.replaceSubrange(lines[0], with: "server: \(server)")
        try Files.write(
            text, to: Files.realPath(path) ?? path, mode: Files.status(path)?.permissions ?? 0o600, isDurable: true)
    }
}
