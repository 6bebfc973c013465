// Keeps a worker from starting on the clone of a running worker's disk, where each pod of the node would run a second
// time, fenced ones too (decision 0063).
import API
import Fencing
import KernelNetwork
import Logging
import NIOCore
import NetHTTP
import NetPKI
import NodeSetup
import System

package struct CloneCheck {
    private let configuration: WorkerConfiguration
    private let group: any EventLoopGroup
    private let logger: Logger

    package init(_ configuration: WorkerConfiguration, group: any EventLoopGroup, logger: Logger) {
        (self.configuration, self.group, self.logger) = (configuration, group, logger)
    }

    /// Throws on a clone. A file keeps the result, or the clone would start while its original restarts.
    package func run() async throws {
        let (name, record): (String, String) = (configuration.name, "\(configuration.files.folder)/clone-of")
        if !Files.exists(record) {
            guard let address = try await original() else { return }
            try Files.write(address, to: record, isDurable: true)
        }
        throw WorkerError(
            "this machine is a clone of the worker \(name), which has answered at \(try Files.text(record)). Erase it: "
                + "tern stop && tern remove \(name) --local. If the original is off for good, delete \(record) instead")
    }

    /// An address of the node's certificate that this machine lacks, and at which a worker of this name answers.
    private func original() async throws -> String? {
        let files: NodeFiles = configuration.files
        let serving: IssuedCertificate = try files.read(isServing: !files.hasDualPurposeCertificate)
        for text in try ClientCertificate(pem: serving.certificatePEM).ipAddresses {
            guard let address = IPAddress(text), !address.isLoopback, try !LocalAddresses.all().contains(address) else {
                continue
            }
            if try await workerName(at: text) == configuration.name { return text }
        }
        return nil
    }

    /// Every worker answers a request to vouch with its name, and needs no master for that.
    private func workerName(at host: String) async throws -> String? {
        let files: NodeFiles = configuration.files
        let tls: ClientTLS = try ClientTLS(
            trustRootsPEM: try PrivateFile.read(files.authority), identity: try files.clientIdentity())
        let http: HTTPClient = HTTPClient(
            configuration: HTTPClientConfiguration(tls: tls), group: group, logger: logger)
        defer { Task { await http.shutdown() } }
        let request: HTTPClientRequest = HTTPClientRequest(
            method: "POST", endpoint: HTTPEndpoint(host: host, port: configuration.kubeletPort, isSecure: true),
            target: FenceTerms.vouchPath, timeout: .seconds(3))
        do { return String(buffer: try await http.send(request).body) } catch {
            logger.info("no worker answers at this node's former address \(host): \(error)")
            return nil
        }
    }
}
