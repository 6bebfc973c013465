// Compares the machine with what the worker has set up in the network, repairs what differs, and reports what it cannot
// repair. While no program changes rules or addresses, a round reads only a counter, a folder and some settings.
import API
import Health
import KernelNetwork
import Logging
import NodeSetup
import NodeTrials
import ServiceRules

/// Blocks, and is not thread-safe.
final class SetupCheck {
    /// Short enough that a repair comes before a trial fails.
    static let interval: Duration = .seconds(4)
    /// The kernel gives the loopback device this index.
    private static let loopback: UInt32 = 1

    private let parts: NetworkUpkeep
    private let ownsMachineSettings = MachineSettings.isInHostNamespaces
    private var reader: RuleReader?
    /// nil if the addresses must be read in any case.
    private var addressLosses: LinkLossMonitor?
    private var podWires: PodWires?

    init(_ parts: NetworkUpkeep) { self.parts = parts }

    func round() {
        var problems: [String: String] = [:]
        func attempt(_ part: String, _ step: () throws -> Void) {
            do { try step() } catch { problems[part] = "\(error)" }
        }
        attempt("the nftables tables", repairTables)
        attempt(Self.addresses, repairAddresses)
        if parts.configuration.overlay != .foreign { attempt(Self.podRoutes, repairPodWires) }
        attempt(Self.cniFile) { if try parts.network.repairConfigurationFile() { parts.board.repaired(Self.cniFile) } }
        for difference in settingDifferences {
            attempt(difference.part) {
                try difference.repair()
                parts.board.repaired(difference.part)
            }
        }
        // One at a time, so that the condition's message stays short.
        if let pod = podWires?.severedPods.min() {
            problems["a pod's interface (kubectl delete pod \(pod))"] = "another program has deleted it"
        }
        for (table, failure) in parts.tables.failures { problems[table.part] = failure }
        let proxy = parts.proxy.report
        if proxy == nil { problems["the node proxy"] = "it does not run; the worker's log says why" }
        problems[NetworkAgent.routesPart] = parts.network.failure
        parts.board.recordSetup(problems, other: proxy?.setupFailure)
        let pairs: [String]? = parts.network.unencryptedPairs
        parts.board.record(
            .encryption, pairs.map { TrialOutcome($0.prefix(Self.pairsListedMax).map { TrialFailure($0) }) })
    }

    /// So that the condition's message stays short.
    private static let pairsListedMax: Int = 5
    private static let addresses = "the addresses of the Services kubernetes and kube-dns"
    private static let cniFile = "the CNI configuration"
    private static let podRoutes: String = "the routes to this node's pods"

    private func repairPodWires() throws {
        let wires: PodWires = try podWires ?? PodWires()
        podWires = wires
        if try wires.repair() { parts.board.repaired(Self.podRoutes) }
    }

    private func repairTables() throws {
        let reader = try self.reader ?? RuleReader()
        self.reader = reader
        for table in try parts.tables.repair(reader) {
            // UDP flows that began under the wrong rules must go too.
            if table.name == HostPortScript.table { parts.hostPorts.repair() }
            parts.board.repaired(table.part)
        }
    }

    private func repairAddresses() throws {
        if addressLosses?.hasLoss(on: [Self.loopback]) == false { return }
        let losses = try addressLosses ?? LinkLossMonitor()
        addressLosses = nil
        let wanted = parts.configuration.localServices.map(\.address)
        if try !LocalAddresses.all().isSuperset(of: wanted) {
            try LocalAddresses.add(wanted.map(\.description))
            parts.board.repaired(Self.addresses)
        }
        addressLosses = losses
    }

    private var settingDifferences: [SettingDifference] {
        let (network, rule) = (parts.configuration.network, parts.configuration.machineSettings)
        return NetworkSettings.differences(network.families, network.nodeAddresses, parts.logger)
            + (ownsMachineSettings ? MachineSettings().differences(rule) : [])
    }
}

extension TableID {
    /// The table as a part of the setup.
    var part: String { "the nftables table \(self)" }
}
