// The API server's TLS certificate, with every name by which clients reach the master. The names that all masters share
// are in a ConfigMap. Each master reads it from its local store, and reissues its certificate when the names change.
// While the store is unreadable, the certificate stays unchanged.
import API
import APIServer
import Identity
import LeaderWork
import Logging
import MasterSetup
import NetPKI
import Objects
import Operations
import Polling
import Synchronization

package final class ServingCertificate: Sendable {
    private struct Observer {
        let changed: @Sendable () -> Void
    }

    static let period: Duration = .seconds(2)
    package let tls: ServerTLS
    private let configuration: MasterConfiguration
    private let identity: ClusterIdentity
    private let logger: Logger
    private let currentNames = Mutex(ControlPlaneNames())
    private let observer: Mutex<Observer?> = Mutex(nil)
    private let task = RestartableTask()

    package init(_ configuration: MasterConfiguration, _ identity: ClusterIdentity, _ logger: Logger) throws {
        self.configuration = configuration
        self.identity = identity
        self.logger = logger
        let own = try Self.issue(configuration, identity, ControlPlaneNames())
        tls = try ServerTLS(
            identity: try configuration.standIn?.certificate ?? TLSIdentity(own),
            clientCAPEM: configuration.access.clientAuthorities(beside: identity.clusterCA.certificatePEM),
            frontProxyCAPEM: configuration.access.frontProxyAuthority ?? identity.frontProxyCA.certificatePEM,
            rules: configuration.tlsRules)
        var named = configuration.access.namedCertificates
        if configuration.standIn != nil {
            try named.add(certificatePEM: own.certificatePEM, keyPEM: own.keyPEM, names: [StandIn.internalName])
        }
        try tls.replace(named: named)
    }

    /// The names in the certificate other than this master's own.
    package var names: ControlPlaneNames { currentNames.withLock { $0 } }

    /// Calls `changed` after each change of `names`, until `stop`.
    package func onChange(_ changed: @escaping @Sendable () -> Void) {
        observer.withLock { $0 = Observer(changed: changed) }
    }

    /// Keeps the certificate's names up to date. On return it has the names from this master's local store, even if
    /// there is no leader yet, because clients that connect at once must find the name that they use.
    package func follow(_ server: APIServer) {
        guard configuration.standIn == nil else { return }
        let reader = server.objects.reader()
        if let configMap = reader.get(.configMaps, namespace: "kube-system", name: ControlPlaneNames.object) {
            do { try reissueIfChanged(ControlPlaneNames(configMap)) } catch {
                logger.warning("the certificate lacks the masters' names: \(error)")
            }
        }
        let client = server.client()
        task.begin { [self] in
            await Periodic(every: Self.period).run {
                try await refresh(client)
            } onNewFailure: {
                logger.warning("the masters' names cannot be read: \($0)")
            }
        }
    }

    package func stop() {
        task.end()
        observer.withLock { $0 = nil }
    }

    private func refresh(_ client: any ObjectClient) async throws {
        // List with resourceVersion "0", which reads the local state and works without a leader.
        let options = ListOptions(fieldSelector: "metadata.name=\(ControlPlaneNames.object)", resourceVersion: "0")
        let configMaps = try await client.list(.configMaps, namespace: "kube-system", options)
        try reissueIfChanged(configMaps.items.first.map { ControlPlaneNames($0) } ?? ControlPlaneNames())
    }

    private func reissueIfChanged(_ names: ControlPlaneNames) throws {
        guard names != self.names else { return }
        try tls.replace(identity: try TLSIdentity(try Self.issue(configuration, identity, names)))
        currentNames.withLock { $0 = names }
        observer.withLock { $0 }?.changed()
        let all = (names.dnsNames + names.addresses).joined(separator: ", ")
        logger.notice("the API has a new certificate", metadata: ["names": "\(all)"])
    }

    private static func issue(
        _ configuration: MasterConfiguration, _ identity: ClusterIdentity, _ names: ControlPlaneNames
    ) throws -> IssuedCertificate {
        try identity.servingCertificate(
            name: configuration.name, addresses: [configuration.advertiseAddress],
            serviceAddress: configuration.serviceAddress, clusterDomain: configuration.clusterDomain,
            sharedNames: names)
    }
}
