// Checks for `tern doctor` which masters respond to a worker, using the node's own certificate.
import API
import Logging
import NIOCore
import NIOPosix
import NetBalancer
import NetHTTP
import NetPKI
import NodeSetup
import Operations

package struct MasterReachability {
    private static let responseTimeoutSeconds: Int64 = 5
    /// The masters that the worker's flags name.
    private let configured: [Backend]
    /// The masters that the worker last learned from the cluster.
    private let learned: [Backend]
    private let files: NodeFiles

    package init(_ settings: ServiceFlags, _ machine: MachineServices) {
        configured = (settings["--masters"] ?? settings["--server"] ?? "").split(separator: ",").compactMap {
            Backend(String($0))
        }
        let directory = settings["--data-dir"] ?? "\(machine.dataDir)/worker"
        learned = MasterList.saved("\(directory)/masters")
        files = NodeFiles(dataDirectory: directory)
    }

    package func findings() async -> [Finding] {
        let client: HTTPClient
        do {
            let tls = try ClientTLS(
                trustRootsPEM: try PrivateFile.read(files.authority), identity: try files.clientIdentity())
            client = HTTPClient(
                configuration: HTTPClientConfiguration(tls: tls), group: MultiThreadedEventLoopGroup.singleton)
        } catch { return [Finding("masters", "this worker has no certificate to ask them: \(error)")] }
        let probe = MasterProbe(client)
        var masters = configured + learned.filter { !configured.contains($0) }
        let healthByMaster = await withTaskGroup(of: (Backend, BackendHealth).self) { group in
            for master in masters {
                group.addTask { (master, await probe.check(master, within: .seconds(Self.responseTimeoutSeconds))) }
            }
            return await group.reduce(into: [Backend: BackendHealth]()) { $0[$1.0] = $1.1 }
        }
        await client.shutdown()
        let clock = await MasterClock.difference(
            masters, group: MultiThreadedEventLoopGroup.singleton,
            logger: Logger(label: "tern") { _ in SwiftLogNoOpLogHandler() })
        if let trouble = clock?.trouble { return [Finding("clock", trouble, remedy: ClockDifference.remedy)] }
        // Ignores unreachable masters that the cluster no longer lists, since the settings may still name them.
        let isAnyReachable = masters.contains { healthByMaster[$0] != .failed }
        if isAnyReachable, !learned.isEmpty {
            masters.removeAll { !learned.contains($0) && healthByMaster[$0] == .failed }
        }
        return Diagnosis.mastersOfWorker(masters.map { ("\($0)", healthByMaster[$0] != .failed) })
    }
}
