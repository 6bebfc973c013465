// The claims of a cluster with their volumes, nodes and pods, as one command has read them.
import API
import APIClient
import LocalVolumes
import Program

struct ClaimSurvey: Sendable {
    struct Entry: Sendable {
        let claim: JSON
        let volume: JSON?

        var key: String { "\(claim.namespace)/\(claim.name)" }
        /// Nil unless the claim is bound to a volume of the class `local`.
        var placement: VolumePlacement? {
            volume.flatMap { $0["spec", "claimRef", "uid"]?.string == claim.uid ? VolumePlacement(of: $0) : nil }
        }
        var isHalfRestored: Bool { placement?.hold.map { $0.until == nil } ?? false }
        var volumeName: String { volume?.name ?? "" }
        var size: String { claim["spec", "resources", "requests", "storage"]?.string ?? "1Gi" }

        func coverage(now: Double) -> VolumeCoverage { VolumeCoverage(of: claim, volume, now: now) }
    }

    /// Sorted by key.
    let entries: [Entry]
    let nodes: [String: JSON]
    /// The pods that have not ended.
    private(set) var pods: [JSON]

    init(claims: [JSON], volumes: [JSON], nodes: [JSON], pods: [JSON]) {
        let byName: [String: JSON] = Dictionary(volumes.map { ($0.name, $0) }) { first, _ in first }
        entries = claims.map { Entry(claim: $0, volume: $0["spec", "volumeName"]?.string.flatMap { byName[$0] }) }
            .sorted { $0.key < $1.key }
        self.nodes = Dictionary(nodes.map { ($0.name, $0) }) { first, _ in first }
        self.pods = pods.filter { !Self.hasEnded($0) }
    }

    init(_ client: RESTClient) async throws {
        func all(_ resource: GroupVersionResource, in namespace: String? = nil) async throws -> [JSON] {
            try await client.list(resource, namespace: namespace, ListOptions()).items
        }
        let claims: [JSON] = try await all(.persistentVolumeClaims)
        var pods: [JSON] = []
        for namespace in Set(claims.map(\.namespace)).sorted() {
            pods += try await all(.pods, in: namespace).filter { !Self.claims(of: $0).isEmpty }
        }
        self.init(claims: claims, volumes: try await all(.persistentVolumes), nodes: try await all(.nodes), pods: pods)
    }

    /// With the pods that the workloads of a namespace would get if they had none, such as one that is scaled to zero.
    func addingTemplates(in namespace: String, _ client: RESTClient) async throws -> ClaimSurvey {
        var survey: ClaimSurvey = self
        for resource in [GroupVersionResource.deployments, .statefulSets, .cronJobs] {
            for workload in try await client.list(resource, namespace: namespace, ListOptions()).items {
                survey.pods += Self.pods(of: workload, claims: entries.map(\.claim)).filter { pod in
                    !Self.claims(of: pod).isEmpty && !pods.contains { Self.claims(of: $0) == Self.claims(of: pod) }
                }
            }
        }
        return survey
    }

    /// The template of a workload as a pod. A StatefulSet has one for each ordinal that has `claims`.
    static func pods(of workload: JSON, claims: [JSON]) -> [JSON] {
        var pod: JSON = workload["spec", "template"] ?? workload["spec", "jobTemplate", "spec", "template"] ?? [:]
        pod["metadata", "namespace"] = .string(workload.namespace)
        pod["metadata", "name"] = .string("of \(workload.name)")
        pod["metadata", "ownerReferences"] = [["name": .string(workload.name), "controller": true]]
        let prefixes: [String] = (workload["spec", "volumeClaimTemplates"]?.elements ?? []).map {
            "\($0.name)-\(workload.name)-"
        }
        guard let first = prefixes.first else { return [pod] }
        let ordinals: [Int] = claims.filter { $0.namespace == workload.namespace && $0.name.hasPrefix(first) }
            .compactMap { Int($0.name.dropFirst(first.count)) }
        return ordinals.map { ordinal in
            let own: [JSON] = prefixes.map { ["persistentVolumeClaim": ["claimName": .string("\($0)\(ordinal)")]] }
            var member: JSON = pod
            member["spec", "volumes"] = .array((pod["spec", "volumes"]?.elements ?? []) + own)
            return member
        }
    }

    static func hasEnded(_ pod: JSON) -> Bool { ["Succeeded", "Failed"].contains(pod["status", "phase"]?.string) }

    /// The keys of the claims that a pod names.
    static func claims(of pod: JSON) -> Set<String> {
        let names: [String] = (pod["spec", "volumes"]?.elements ?? []).compactMap {
            $0["persistentVolumeClaim", "claimName"]?.string
        }
        return Set(names.map { "\(pod.namespace)/\($0)" })
    }

    static func isReady(_ node: JSON?) -> Bool {
        (node?["status", "conditions"]?.elements ?? []).contains { $0["type"] == "Ready" && $0["status"] == "True" }
    }

    func entry(_ key: String) -> Entry? { entries.first { $0.key == key } }

    /// Why the claim's pods cannot have its data; nil if they can.
    func absence(of entry: Entry) -> String? {
        if let loss = VolumeLoss(of: entry.claim, entry.volume) {
            return loss.cause == .nodeGone ? "\(loss.node) has left the cluster" : "its data is missing"
        }
        return entry.placement.flatMap { Self.isReady(nodes[$0.node]) ? nil : "\($0.node) is down" }
    }

    func hasPod(_ entry: Entry) -> Bool { pods.contains { Self.claims(of: $0).contains(entry.key) } }

    /// Divides the entries so that the claims which a pod has in one `place` are in one group. Claims without a pod stay
    /// with those that were `formerly` copied with them, because their next pod may start at any moment.
    func groups(
        of chosen: [Entry], formerly: CopyCatalog = CopyCatalog([]), place: (Entry) -> String? = { $0.placement?.node }
    ) -> [[Entry]] {
        let byKey: [String: Entry] = Dictionary(chosen.map { ($0.key, $0) }) { first, _ in first }
        var members: [String: Set<String>] = Dictionary(uniqueKeysWithValues: byKey.keys.map { ($0, [$0]) })
        let used: [Set<String>] = pods.map(Self.claims)
        let idle: Set<String> = Set(byKey.keys).subtracting(used.joined())
        let remembered: [Set<String>] = idle.compactMap { formerly.set(of: $0, at: nil) }.map {
            idle.intersection($0.map(\.claim))
        }
        for keys in used + remembered {
            let own: [Entry] = keys.compactMap { byKey[$0] }
            for neighbours in Dictionary(grouping: own, by: place).values {
                let joined: Set<String> = Set(neighbours.flatMap { members[$0.key] ?? [] })
                for key in joined { members[key] = joined }
            }
        }
        return Set(members.values).map { $0.sorted().compactMap { byKey[$0] } }.sorted { $0[0].key < $1[0].key }
    }

    /// Why a pod of these claims could not run on the node; nil if all could.
    func obstacle(on node: JSON, for keys: Set<String>) -> String? {
        let taints: [Taint] = (node["spec", "taints"]?.elements ?? []).map { Taint($0) }
        for pod in pods where !Self.claims(of: pod).isDisjoint(with: keys) {
            guard (pod["spec"] ?? [:]).placementAccepts(node: node.name, labels: node.labels) else {
                return "the node selector or affinity of the pod \(pod.name) excludes \(node.name)"
            }
            let tolerations: [Toleration] = (pod["spec", "tolerations"]?.elements ?? []).map { Toleration($0) }
            for taint in taints where taint.effect != "PreferNoSchedule" {
                if tolerations.contains(where: { $0.tolerates(taint) }) { continue }
                return "the pod \(pod.name) does not tolerate the taint \(taint.key) of \(node.name)"
            }
            for other in pods
            where other["spec", "nodeName"]?.string == node.name && Self.claims(of: other).isDisjoint(with: keys) {
                guard Self.repels(pod, other) || Self.repels(other, pod) else { continue }
                return "the pod \(pod.name) may not run beside \(other.name) on \(node.name)"
            }
            for other in Self.claims(of: pod).subtracting(keys).sorted().compactMap(entry) {
                guard let home = other.placement?.node, home != node.name, absence(of: other) == nil else { continue }
                return "the pod \(pod.name) also has the claim \(other.key), which stays on \(home)"
            }
        }
        return nil
    }

    /// Whether a required anti-affinity of `pod` selects `other`. On one node, they share every topology.
    private static func repels(_ pod: JSON, _ other: JSON) -> Bool {
        let terms: JSON? = pod["spec", "affinity", "podAntiAffinity", "requiredDuringSchedulingIgnoredDuringExecution"]
        return (terms?.elements ?? []).contains { term in
            let namespaces: [JSON] = term["namespaces"]?.array ?? [.string(pod.namespace)]
            return namespaces.contains(.string(other.namespace))
                && MatchSelector(term["labelSelector"]).matches(other.labels)
        }
    }

    /// The `homes` on which the pods of these claims could run; all if there is none.
    func homes(for keys: Set<String>) -> [JSON] {
        let fitting: [JSON] = homes.filter { obstacle(on: $0, for: keys) == nil }
        return fitting.isEmpty ? homes : fitting
    }

    /// The Node for the volumes of these claims: the named one, or else the best that is not `former`.
    func home(named name: String?, awayFrom former: String?, for keys: Set<String>) throws -> JSON {
        guard let name else {
            guard let node = (homes(for: keys) + homes).first(where: { $0.name != former }) else {
                throw CommandFailure("no node is ready to take the volume")
            }
            return node
        }
        guard let node = nodes[name] else { throw CommandFailure("there is no node \(name)") }
        guard Self.isReady(node) else { throw CommandFailure("the node \(name) is not ready") }
        return node
    }

    /// Throws if a pod would lose a volume that it can use now, and could not follow it to the node.
    func requireFit(on node: JSON, for keys: Set<String>) throws {
        let leaves: Bool = keys.compactMap(entry).contains { entry in
            absence(of: entry) == nil && entry.placement.map { $0.node != node.name } == true
        }
        if leaves, let obstacle = obstacle(on: node, for: keys) {
            throw CommandFailure("nothing was changed: \(obstacle)")
        }
    }

    /// The ready nodes that take pods, the one with the fewest volumes first. Tainted ones count only if all are.
    var homes: [JSON] {
        let ready: [JSON] = nodes.values.filter { Self.isReady($0) && $0["spec", "unschedulable"] != true }
        let open: [JSON] = ready.filter { node in
            (node["spec", "taints"]?.elements ?? []).allSatisfy { $0["effect"] == "PreferNoSchedule" }
        }
        let counts: [String: Int] = Dictionary(
            entries.compactMap(\.placement).map { ($0.node, 1) }, uniquingKeysWith: +)
        return (open.isEmpty ? ready : open).sorted {
            (counts[$0.name] ?? 0, $0.name) < (counts[$1.name] ?? 0, $1.name)
        }
    }
}
