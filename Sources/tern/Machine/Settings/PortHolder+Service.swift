// Finds the program that occupies a port of this machine's master or worker.
import Identity
import LocalHosts
import Operations

extension PortHolder {
    /// The first program that blocks a service with these settings; nil if its ports are free or held by the service
    /// itself.
    package static func first(_ settings: ServiceFlags) throws -> PortHolder? {
        try listenAddresses(settings).compactMap { try PortHolder(host: $0.host, port: $0.port) }.first {
            $0.service != "\(MachineServices.unit(settings.role)).service"
        }
    }

    private static func listenAddresses(_ settings: ServiceFlags) -> [(host: String, port: Int)] {
        let anyAddress = "0.0.0.0"
        // A worker listens on its local load balancer for the masters, and on the kubelet's port.
        guard settings.role == .master else { return [("127.0.0.1", 6444), (anyAddress, 10250)] }
        let host = settings["--bind-address"] ?? anyAddress
        let members = InitialMember.parse(settings["--initial-cluster"] ?? "") ?? []
        let peerPort = members.first { $0.name == settings["--name"] }?.port ?? 2380
        let apiPort = Int(settings["--secure-port"] ?? "") ?? 6443
        return [apiPort, InstalledMaster.storePort(settings), peerPort].map { (host, $0) }
    }
}
