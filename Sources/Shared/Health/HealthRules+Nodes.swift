// The rules about nodes. Pods are their owners' matter, so no rule reads them. No I/O.
import API
import Fencing
import System

extension HealthRules {
    /// A new node may take so long to become ready.
    static let joiningPatience: Duration = .seconds(60)

    var nodes: [Symptom] {
        guard let nodes = evidence.nodes else { return [] }
        // Without a leader no Node changes, which the finding about the majority explains.
        guard nodes.age <= HealthEvidence.ageMax else { return hasLeader ? [old("nodes", nodes.age)] : [] }
        let unready: [Symptom] = nodes.troubled.compactMap { unreadiness(of: $0) }
        // The last results of a node that is not ready are old, or follow from that.
        var found: [Symptom] = unready + nodes.troubled.filter { $0.readiness == .ready }.flatMap { faults(of: $0) }
        found += paths(among: nodes.troubled) + unencryptedPairs(among: nodes.troubled)
        found += nodes.troubled.filter(\.isUnreported).map { unreported($0) }
        found += unreachedKubelets.filter { symptom in !unready.contains { $0.subject == symptom.subject } }
        guard unready.count == nodes.count, let patience = unready.map(\.patience).min() else { return found }
        let none = Symptom(
            .noNodeReady, Self.cluster, "no node is ready, so no pod is started or repaired",
            remedy: unready[0].remedy, patience: max(patience, FindingName.noNodeReady.patience))
        return found + [none]
    }

    private func unreported(_ node: NodeEvidence) -> Symptom {
        Symptom(
            .nodeUnreported, node.name, "it has not reported what it runs since the restore, so no fenced pod starts",
            remedy: "let its worker reach the masters; if the machine is certainly off: "
                + "kubectl label node \(node.name) \(FenceReport.label)-")
    }

    /// A master that is cut off reaches no kubelet, and has a finding of its own.
    private var unreachedKubelets: [Symptom] {
        answers.filter { $0.report.hasLeader }.flatMap { (master: MasterEvidence, report: MasterReport) -> [Symptom] in
            report.trials.compactMap { (trial: MasterTrial) -> Symptom? in
                guard trial.kind == .kubelet, let failure = trial.outcome.text else { return nil }
                return Symptom(
                    .kubeletUnreachable, trial.target, "logs and exec fail through \(master.name): \(failure)",
                    remedy: remedies.open("port 10250", of: trial.target, to: "the masters"))
            }
        }
    }

    /// Every node misses a master that is down or shut out, and for some seconds one that has returned or was removed.
    /// A failure without a culprit may concern any master.
    private func missesRunningMaster(_ node: NodeEvidence) -> Bool {
        func isRunning(_ master: MasterEvidence) -> Bool {
            master.report != nil && !evidence.latelySilent.contains(master.name)
                && missing(master.name).count < max(1, answers.count - 1)
        }
        if node.failures(of: .masters).contains(where: { $0.peer == nil }) {
            return evidence.masters.allSatisfy(isRunning)
        }
        return evidence.masters.contains { isRunning($0) && !node.misses($0).isEmpty }
    }

    private func restart(_ node: NodeEvidence) -> String {
        remedies.restart(.worker, name: node.name, address: node.name)
    }

    private func unreadiness(of node: NodeEvidence) -> Symptom? {
        switch node.readiness {
        case .ready: nil
        case .joining(let reason):
            Symptom(
                .nodeNotReady, node.name, "it is not ready: \(reason)", remedy: restart(node),
                patience: Self.joiningPatience)
        case .notReady(let reason):
            Symptom(.nodeNotReady, node.name, "it is not ready: \(reason)", remedy: restart(node))
        case .silent(let reason):
            Symptom(
                .nodeDown, node.name, "it is not ready: \(reason)",
                remedy: remedies.bringBack(.worker, name: node.name, address: node.name, ifLost: loss(of: node)))
        }
    }

    /// The Node must not be deleted by hand: `tern replace` gives its labels and its role to the new machine.
    private func loss(of node: NodeEvidence) -> String {
        let replacement: String = "if its machine is lost: tern replace \(node.name)"
        return evidence.masters.contains { $0.name == node.name }
            ? replacement : "\(replacement); to do without it: tern remove \(node.name) --lost"
    }

    private func faults(of node: NodeEvidence) -> [Symptom] {
        var found: [Symptom] = NodeTrial.allCases.compactMap { (trial: NodeTrial) -> Symptom? in
            node.trials[trial]?.text.flatMap { symptom(of: trial, node, $0) }
        }
        found += node.overSizeClaims.map { $0.symptom(on: node.name) }
        if !node.pressures.isEmpty {
            found.append(
                Symptom(
                    .nodePressure, node.name,
                    "it is short of a resource, and may evict pods: \(node.pressures.joined(separator: ", "))",
                    remedy: "kubectl describe node \(node.name); free memory or disk there"))
        }
        let unknown: [String] = NodeTrial.allCases.filter { node.trials[$0] == .unknown }.map(\.rawValue)
        if !unknown.isEmpty {
            found.append(
                Symptom(
                    .nodeTrialUnknown, node.name, "it has no recent result for \(unknown.joined(separator: ", "))",
                    remedy: restart(node)))
        }
        return found
    }

    private func symptom(of trial: NodeTrial, _ node: NodeEvidence, _ failure: String) -> Symptom? {
        let name: String = node.name
        switch trial {
        case .masters:
            guard missesRunningMaster(node) else { return nil }
            return Symptom(
                .nodeMissesMaster, name, failure,
                remedy: remedies.open("port 6443", of: name, to: "the masters") + Remedies.fullPackets)
        // `paths` judges these, across all nodes.
        case .podNetwork, .loss, .nodePorts, .service, .dns, .upstreamDNS, .outside, .addresses: return nil
        // `unencryptedPairs` and `pulls` do.
        case .encryption, .pulls: return nil
        case .podStart:
            var symptom: Symptom = Symptom(
                .nodeStartsNoPods, name, failure,
                // A drain would also evict the pods that run, perhaps with nowhere to go.
                remedy: "mend that on \(name), which then takes pods again; these pods wait there: "
                    + "kubectl get pods -A --field-selector spec.nodeName=\(name),status.phase=Pending")
            // Without process IDs, the pods that run can start no process or thread either.
            let lacksProcesses: Bool = node.failures(of: .reserves).contains { $0.reserve == .processes }
            if lacksProcesses, !node.isVacant { symptom.level = .failing }
            return symptom
        case .reserves:
            return Symptom(
                .nodeReserveLow, name, failure, remedy: remedy(forLow: node.failures(of: trial), .worker, on: name))
        case .setup:
            return Symptom(
                .nodeSetupDiffers, name, failure,
                remedy: "stop the program that undoes the worker's setup; see \(remedies.log(.worker, name: name))")
        case .shutdown:
            return Symptom(
                .shutdownNotGraceful, name, failure,
                remedy: "on \(name): install dbus, and remove the lower InhibitDelayMaxSec that this shows: "
                    + "systemd-analyze cat-config systemd/logind.conf")
        case .fencing:
            return Symptom(
                .cannotFence, name, failure,
                remedy: "give the worker a watchdog device that works (docs/operate/failover.md), then \(restart(node))"
            )
        }
    }
}
