// The work of `tern volume move`: copies the volumes of a pod to another node while it runs, and then stops it for what
// has changed meanwhile. Until `VolumeSwitch` commits, the former node has the data in use.
import API
import APIClient
import LocalVolumes
import Program

package struct VolumeMove {
    private struct Plan {
        let entries: [ClaimSurvey.Entry]
        let source: String
        let target: JSON
    }

    private let claim: ClaimVolume
    private let node: String?
    /// Stops the pods for the whole copy, which then needs no room on the former node.
    private let stopsFirst: Bool

    package init(_ claim: ClaimVolume, to node: String?, stopsFirst: Bool) {
        (self.claim, self.node, self.stopsFirst) = (claim, node, stopsFirst)
    }

    package func run(_ target: ClusterTarget, consent: Consent) async throws {
        let client: RESTClient = try await target.connect().client
        let survey: ClaimSurvey = try await ClaimSurvey(client).addingTemplates(in: claim.namespace, client)
        guard let plan = try plan(survey) else { return printLine("\(claim.key) is on \(node ?? "") already.") }
        let keys: String = plan.entries.map(\.key).joined(separator: ", ")
        try consent.obtain(
            "This moves \(keys) from \(plan.source) to \(plan.target.name). The pods are deleted, and their successors "
                + "wait for \(stopsFirst ? "the whole copy" : "the last changes").")
        try await TransferClient.with(client, on: plan.target.name) { receiver in
            try await TransferClient.with(client, on: plan.source) { try await move(plan, from: $0, to: receiver) }
        }
        printLine("moved \(keys) to \(plan.target.name). \(plan.source) keeps the former data for a day.")
    }

    /// Nil if there is nothing to do.
    private func plan(_ survey: ClaimSurvey) throws -> Plan? {
        guard let entry = survey.entry(claim.key) else { throw CommandFailure("there is no claim \(claim.key)") }
        guard entry.placement != nil, !KeptVolume.isEphemeral(entry.claim) else {
            throw CommandFailure("\(claim.key) has no lasting volume of the class local")
        }
        let groups: [[ClaimSurvey.Entry]] = survey.groups(of: survey.entries.filter { $0.placement != nil }) { _ in nil
        }
        let group: [ClaimSurvey.Entry] = groups.first { $0.contains { $0.key == claim.key } } ?? [entry]
        let placements: [VolumePlacement] = group.compactMap(\.placement).sorted { $0.generation > $1.generation }
        guard !group.contains(where: \.isHalfRestored) else {
            throw CommandFailure("a restore of \(claim.key) was interrupted: repeat that first")
        }
        // An interrupted move can leave a pod's volumes on two nodes. The newest one is where it was going.
        let isSplit: Bool = Set(placements.map(\.node)).count > 1
        let keys: Set<String> = Set(group.map(\.key))
        let target: JSON = try survey.home(
            named: node ?? (isSplit ? placements[0].node : nil), awayFrom: placements[0].node, for: keys)
        let sources: Set<String> = Set(placements.map(\.node)).subtracting([target.name])
        guard let source = sources.first else { return nil }
        guard sources.count == 1 else {
            throw CommandFailure("the volumes of its pods are on several nodes: first move it to \(placements[0].node)")
        }
        let entries: [ClaimSurvey.Entry] = group.filter { $0.placement?.node == source }
        if let absence = entries.compactMap(survey.absence).first {
            throw CommandFailure("\(claim.key) cannot move, because \(absence): see tern volume restore")
        }
        try VolumeSwitch.requireControllers(of: survey.pods, using: Set(entries.map(\.key)))
        try survey.requireFit(on: target, for: keys)
        for pod in survey.pods where !ClaimSurvey.claims(of: pod).isDisjoint(with: keys) {
            guard pod.controllerReference?["kind"] == "Job", pod["status", "phase"] == "Running" else { continue }
            throw CommandFailure(
                "nothing was changed: the Job of the pod \(pod.name) could fail if that is deleted. Wait for its end")
        }
        return Plan(entries: entries, source: source, target: target)
    }

    private func move(_ plan: Plan, from sender: TransferClient, to receiver: TransferClient) async throws {
        let items: [VolumeSwitch.Item] = plan.entries.map {
            VolumeSwitch.Item(claim: $0.claim, volume: $0.volume ?? [:])
        }
        let request: JSON = ["volumes": .array(items.map(\.volume))]
        func send() async throws {
            for item in items {
                let name: String = item.volume.name
                let length: Int = try await sender.read(name, as: "sending \(item.key)") {
                    try await receiver.send(.write, volume: name, offset: $1, bytes: $0)
                }
                try await receiver.run(.finish, volume: name, offset: length)
            }
        }
        if !stopsFirst {
            do { try await sender.run(.copyLive, request) } catch {
                throw CommandFailure("nothing was changed: \(error). With --stop-first, a move needs no copy there")
            }
            try await send()
        }
        try await VolumeSwitch(.move, sender.client, items, to: plan.target).run(into: receiver) {
            let result: JSON = try await sender.run(.copyStopped, request)
            try await send()
            return result["settledGroups"] ?? [:]
        }
    }
}
