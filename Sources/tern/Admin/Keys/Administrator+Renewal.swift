// Reissues this machine's administrator kubeconfigs after a key rotation.
import ArgumentParser
import Identity
import Operations
import System

extension Administrator {
    /// Reissues this machine's files, after the cluster's CA has changed.
    /// `directory` holds the cluster's CAs and keys. A development cluster uses its own directory instead.
    static func renewKubeconfigs(_ directory: String) throws {
        if let layout = try Layout.current(unlessInstalled: .master) {
            return try Cluster(layout: layout).renewClientFiles()
        }
        guard let master = try InstalledMaster.current() else { return }
        let machine: MachineServices = try MachineServices.parse([])
        let kubeconfig: String = "\(machine.configDir)/kubeconfig"
        let server: Substring? =
            Files.exists(kubeconfig) ? try Files.text(kubeconfig).firstMatch(of: #/server: (\S+)/#)?.1 : nil
        try write(
            try ClusterIdentity(existing: directory), server: master.server, kubeconfig: kubeconfig, overwrite: true)
        if let server { try machine.redirectKubeconfig(to: String(server)) }
    }
}
