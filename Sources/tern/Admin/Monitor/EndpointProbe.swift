// Tries the cluster's registered endpoint for `tern doctor`. It opens new connections to each address of the endpoint,
// checks the certificate as kubectl would, and asks the master that answers for its name. `EndpointSurvey` judges.
import API
import APIClient
import Health
import Identity
import KernelNetwork
import Machine
import NIOCore
import NIOPosix
import NetBalancer
import NetPKI
import Objects
import Operations
import Polling

enum EndpointProbe {
    private static let requestTimeout: TimeAmount = .seconds(3)
    /// No further round begins after this time.
    private static let secondsMax: Int = 20
    /// Further addresses of a name are not tried.
    private static let addressesMax: Int = 16

    /// No finding if the cluster has no endpoint, or if that is the shared address, which has a check of its own.
    /// `identity` is the directory with the cluster's CAs and keys.
    static func findings(
        _ names: ControlPlaneNames, masters: [MasterEvidence], identity: String
    ) async throws -> [Finding] {
        guard let endpoint = names.endpoint, let target = Backend(endpoint) else { return [] }
        let resolved: [IPAddress]
        do {
            resolved = try await NIOThreadPool.singleton.runIfActive { try RemoteAddresses.resolve(target.host) }
        } catch {
            var survey = EndpointSurvey(endpoint: endpoint, addresses: [], masters: masters)
            survey.record([.failure("its name does not resolve: \(error)")])
            return [survey.finding].compactMap(\.self)
        }
        guard resolved.contains(where: { $0 != names.sharedAddress }) else { return [] }
        let addresses = resolved.prefix(addressesMax).map { "\($0.description.bracketed):\(target.port)" }
        let keys = try ClusterIdentity(existing: identity)
        let tls = try ClientTLS(
            trustRootsPEM: keys.clusterCA.certificatePEM,
            identity: try TLSIdentity(try keys.administratorCertificate(name: Administrator.name)),
            serverName: target.host)
        var survey = EndpointSurvey(endpoint: endpoint, addresses: addresses, masters: masters)
        _ = try await Wait(seconds: secondsMax, every: .milliseconds(10)).until {
            survey.record(await round(addresses, tls))
            return survey.isComplete
        }
        return [survey.finding].compactMap(\.self)
    }

    private static func round(_ addresses: [String], _ tls: ClientTLS) async -> [EndpointSurvey.Outcome] {
        await withTaskGroup(of: EndpointSurvey.Outcome.self) { group in
            for address in addresses { group.addTask { await ask(address, tls) } }
            return await group.reduce(into: []) { $0.append($1) }
        }
    }

    private static func ask(_ address: String, _ tls: ClientTLS) async -> EndpointSurvey.Outcome {
        var configuration = RESTClientConfiguration(servers: ["https://\(address)"], tls: tls)
        configuration.timeout = requestTimeout
        do {
            let connection = try ClusterConnection(configuration, authorityPEM: "", servers: [address])
            return .master(try await connection.closing { try await $0.report("its name") }.name)
        } catch { return .failure("\(address): \(error)") }
    }
}
