// Finds the problems of this machine and its cluster, and names the command that solves each. On a master it checks the
// machine and the whole cluster, on a worker the machine, and elsewhere the chosen cluster. No check changes anything.
import API
import DevCluster
import Glibc
import Health
import Machine
import Operations
import Program
import System
import WhatIf

package struct Doctor {
    private let machine: MachineServices
    private let target: ClusterTarget?
    /// Leaves out the checks that have passed.
    package var isQuiet: Bool = false
    /// Also says what the death of each machine would do.
    package var advisesOnLosses: Bool = false
    /// Prints each line when its check ends.
    package var printsLines: Bool = true
    private var findings: [Finding] = []

    package init(_ request: ClusterRequest) throws {
        var place = try Surroundings(request)
        // Root checks a machine that is about to join, or has joined as a worker, whatever kubectl reaches from it.
        if geteuid() == 0 { place.homeKubeconfig = nil }
        if place.hasWorker, geteuid() == 0 { place.variableKubeconfigs = [] }
        (machine, target) = (request.machine, try ClusterTarget(request, in: place))
        if target == nil, request.context != nil { throw ClusterChoice.absence(request, in: place) }
    }

    package mutating func run() async throws -> CommandReport {
        let checksMachine = target.map { $0.layout == nil && $0.hasKeys } ?? true
        if checksMachine { try await checkMachine() } else if target?.layout?.isOnLoopback == false { try checkHost() }
        let cluster = try await target.map(ClusterDiagnosis.init)?.run()
        add(cluster?.findings ?? [])
        if checksMachine, try machine.settings(.worker) != nil {
            add(try await PortProbe.overlay(except: cluster?.downRanges ?? []))
        }
        let isHealthy = findings.allSatisfy { $0.trouble == nil }
        var lines: [String] = []
        var tree: JSON = ["healthy": .bool(isHealthy), "findings": .array(findings.filter(isShown).map(\.tree))]
        if let level = cluster?.level {
            tree["verdict"] = .string(level.rawValue)
            if !isHealthy, target?.layout == nil { lines += ["", "The whole cluster in a browser: tern dashboard"] }
            if !isQuiet || !isHealthy { lines += ["", "health status: \(level.rawValue)"] }
        }
        if advisesOnLosses { lines += ["", await adviseOnLosses(&tree)] }
        var report = CommandReport(lines: lines, tree, status: isHealthy ? .success : .failure)
        if !lines.isEmpty { report.highlight = cluster?.level.highlight }
        return report
    }

    private func isShown(_ finding: Finding) -> Bool { finding.trouble != nil || !isQuiet }

    private mutating func add(_ new: [Finding]) {
        findings += new
        for finding in new where printsLines && isShown(finding) { printLine(Self.format(finding)) }
    }

    private static var root: Finding {
        geteuid() == 0 ? Finding("root") : Finding(missing: "root", remedy: "run this as root, with sudo")
    }

    /// The machine of a development cluster whose hosts are namespaces.
    private mutating func checkHost() throws {
        add([Self.root] + (try WorkerPrerequisites.findings(hasExternalRuntime: false)))
    }

    /// The installed services select the checks. Without any, the machine is checked for what a worker needs.
    private mutating func checkMachine() async throws {
        let (master, worker) = (try machine.settings(.master), try machine.settings(.worker))
        let isBare = master == nil && worker == nil && target == nil
        add([Self.root])
        if geteuid() == 0, KubeadmMachine.isAdopted {
            add(try KubeadmMachine(directory: KubeadmMachine.defaultDirectory).findings(hasMaster: master != nil))
        }
        if worker != nil || isBare {
            let runtime = try worker?.withKubeletFile()["--container-runtime-endpoint"]
            add(try WorkerPrerequisites.findings(hasExternalRuntime: runtime != nil))
        }
        let health = MachineHealth(machine: machine)
        if isBare { add(try health.checkNetwork(nil)) }
        if let master { add(try health.checkMaster(master)) }
        if let worker {
            add(try health.checkWorker(worker))
            if master == nil { add(await MasterReachability(worker, machine).findings()) }
        }
    }

    /// Whatever happens here changes neither the verdict nor the exit status.
    private func adviseOnLosses(_ tree: inout JSON) async -> String {
        do {
            guard let target else { throw CommandFailure("run this on a master") }
            let losses = try await target.losses()
            tree["whatIf"] = .array(losses.map(\.tree))
            return losses.map(\.text).joined(separator: "\n")
        } catch {
            tree["whatIfUnknown"] = .string("\(error)")
            return "if a machine dies: unknown: \(error)"
        }
    }

    /// The lines for a finding of the verdict that does not count as trouble.
    private static func note(_ subject: String, _ finding: HealthFinding) -> String {
        let text: String = "\(subject): \(finding.evidence)".escapingControls
        if finding.isAccepted { return "ok      \(text) [\(finding.name), accepted]" }
        let canBeAccepted: Bool = FindingName(rawValue: finding.name)?.canBeAccepted == true
        return "note    \(text) [\(finding.name)]\n        to mend it: \(finding.remedy)"
            + (canBeAccepted ? "\n        to accept it: tern doctor --accept \(finding.name)" : "")
    }

    /// The lines for one finding. An absent prerequisite gets a shorter form.
    private static func format(_ finding: Finding) -> String {
        guard let trouble = finding.trouble else {
            return finding.health.map { note(finding.subject, $0) } ?? "ok      \(finding.subject)"
        }
        let remedy = finding.remedy ?? ""
        let name: String = finding.health.map { " [\($0.name)]" } ?? ""
        if finding.isMissing { return "missing \(finding.subject): \(remedy)" }
        return "trouble \(finding.subject): \(trouble)\(name)".escapingControls
            + (remedy.isEmpty ? "" : "\n        -> \(remedy)")
    }
}
