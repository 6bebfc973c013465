// Follows the files that the worker keeps up to date: the node's certificates, the cluster's CAs and the list of masters.
import Logging
import NetBalancer
import NetPKI
import NodeSetup
import Polling

struct WorkerFiles: Sendable {
    private static let interval: Duration = .milliseconds(500)
    /// Certificates are read this often in any case, because a renewed one may only become valid later.
    private static let rereadInterval: Duration = .seconds(60)

    let configuration: WorkerConfiguration
    let clientTLS: ClientTLS
    let servingTLS: ServerTLS
    let balancer: Balancer
    let logger: Logger

    static func masters(_ configuration: WorkerConfiguration) -> [Backend] {
        Set(configuration.masters + MasterList.saved(configuration.mastersFile)).sorted()
    }

    /// Runs until the task is cancelled. `loaded` is the result of `certificates` at the start.
    func run(loaded: [String]) async {
        var (loaded, seen, readAt): ([String], [FileIdentity?], ContinuousClock.Instant) = (loaded, [], .now)
        let files = configuration.files
        let paths = [files.authority, files.certificate, files.key, files.servingCertificate, configuration.mastersFile]
        await Periodic(every: Self.interval).run {
            if case let present = paths.map(FileIdentity.init), present != seen || .now - readAt > Self.rereadInterval {
                (seen, readAt) = (present, .now)
                balancer.replace(Self.masters(configuration))
                do { try reload(&loaded) } catch { logger.warning("the node's certificates are unreadable: \(error)") }
            }
        }
    }

    static func certificates(_ files: NodeFiles) throws(PKIError) -> [String] {
        [
            try PrivateFile.read(files.authority), try files.read(isServing: false).certificatePEM,
            try files.read(isServing: !files.hasDualPurposeCertificate).certificatePEM
        ]
    }

    private func reload(_ loaded: inout [String]) throws(PKIError) {
        let files = configuration.files
        let present = try Self.certificates(files)
        guard present != loaded else { return }
        try clientTLS.replace(trustRootsPEM: present[0])
        try clientTLS.replace(identity: try files.clientIdentity())
        try servingTLS.replace(identity: try files.servingIdentity(), clientCAPEM: present[0])
        loaded = present
    }
}
