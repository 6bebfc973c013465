// Empties a terminating namespace: first the pods, then all other resources, and finally removes the finalizer.
// Deleting pods first lets them keep their Secrets, policies and Services until they have stopped. The namespace's
// conditions report the objects that remain.

import API

/// The objects of one resource that are left in a namespace.
package struct RemainingObjects: Sendable, Hashable {
    package var resource: GroupVersionResource
    package var count: Int
    /// How many objects wait for each finalizer.
    package var finalizers: [String: Int]
    /// The error from deleting or listing the objects; "" if there was none.
    package var error: String

    package init(_ resource: GroupVersionResource, count: Int = 0, finalizers: [String: Int] = [:], error: String = "")
    {
        self.resource = resource
        self.count = count
        self.finalizers = finalizers
        self.error = error
    }

    /// Whether this resource still blocks the deletion of the namespace.
    var blocksDeletion: Bool { count > 0 || !error.isEmpty }
}

/// The conditions of a namespace under deletion. No I/O.
package enum NamespaceConditions {
    /// Builds the five deletion conditions. `unavailable` lists the APIs whose discovery currently fails, as
    /// `GROUP/VERSION`.
    package static func make(_ remainders: [RemainingObjects], unavailable: [String] = [], now: Int64) -> [JSON] {
        let errors = remainders.filter { !$0.error.isEmpty }.map(\.error).sorted()
        let nonEmpty = remainders.filter { $0.count > 0 }.sorted {
            $0.resource.groupResource < $1.resource.groupResource
        }
        let finalizers = Dictionary(nonEmpty.flatMap(\.finalizers), uniquingKeysWith: +).sorted { $0.key < $1.key }
        func condition(
            _ type: String, _ isTrue: Bool, _ reasons: (ifTrue: String, ifFalse: String),
            _ messages: (ifTrue: String, ifFalse: String)
        )
            -> JSON
        {
            Conditions.make(
                type, isTrue ? "True" : "False", isTrue ? reasons.ifTrue : reasons.ifFalse,
                isTrue ? messages.ifTrue : messages.ifFalse,
                now: now)
        }
        let resourceSummary = nonEmpty.map { "\(qualifiedName($0.resource)) has \($0.count) resource instances" }
            .joined(separator: ", ")
        let finalizerSummary = finalizers.map { "\($0.key) in \($0.value) resource instances" }.joined(separator: ", ")
        return [
            condition(
                "NamespaceDeletionDiscoveryFailure", !unavailable.isEmpty, ("DiscoveryFailed", "ResourcesDiscovered"),
                (discoveryFailure(unavailable), "All resources successfully discovered")),
            condition(
                "NamespaceDeletionGroupVersionParsingFailure", false,
                ("GroupVersionParsingFailed", "ParsedGroupVersions"),
                ("", "All legacy kube types successfully parsed")),
            condition(
                "NamespaceDeletionContentFailure", !errors.isEmpty, ("ContentDeletionFailed", "ContentDeleted"),
                (
                    "Failed to delete all resource types, \(errors.count) remaining: \(errors.joined(separator: ", "))",
                    "All content successfully deleted, may be waiting on finalization"
                )),
            condition(
                "NamespaceContentRemaining", !nonEmpty.isEmpty, ("SomeResourcesRemain", "ContentRemoved"),
                ("Some resources are remaining: \(resourceSummary)", "All content successfully removed")),
            condition(
                "NamespaceFinalizersRemaining", !finalizers.isEmpty, ("SomeFinalizersRemain", "ContentHasNoFinalizers"),
                (
                    "Some content in the namespace has finalizers remaining: \(finalizerSummary)",
                    "All content-preserving finalizers finished"
                ))
        ]
    }

    private static func discoveryFailure(_ versions: [String]) -> String {
        let messages = versions.sorted().map { "\($0): stale GroupVersion discovery: \($0)" }
        return
            "Discovery failed for some groups, \(messages.count) failing: unable to retrieve the complete list of "
            + "server APIs: \(messages.joined(separator: ", "))"
    }

    /// `pods.` or `deployments.apps`, as Kubernetes writes resources here.
    private static func qualifiedName(_ resource: GroupVersionResource) -> String {
        "\(resource.resource).\(resource.group)"
    }
}

/// Empties one namespace.
struct NamespaceSweep: Sendable {
    private let served: ServedResources

    init(_ served: ServedResources) { self.served = served }

    /// The resources to delete, in two phases: pods, and then all others. The second phase begins when no pod is left.
    private var phases: [[ServedResource]] {
        let all = served.oneVersionEach.filter {
            $0.isNamespaced && $0.allows("list") && ($0.allows("deletecollection") || $0.allows("delete"))
        }.sorted { $0.resource.description < $1.resource.description }
        return [all.filter { $0.resource == .pods }, all.filter { $0.resource != .pods }]
    }

    /// Reads the namespace from the API server, and empties it if it is terminating. The cache is not trusted, because
    /// it may still show an older namespace of the same name.
    func run(_ name: String, _ leader: ActingLeader) async -> ReconcileResult {
        do throws(StatusError) {
            let namespace = try await leader.client.get(.namespaces, namespace: nil, name: name)
            return await run(namespace, leader)
        } catch {
            return error.isNotFound ? ReconcileResult() : ReconcileResult.retryInOneSecond
        }
    }

    private func run(_ namespace: JSON, _ leader: ActingLeader) async -> ReconcileResult {
        let finalizers = (namespace["spec", "finalizers"]?.elements ?? []).compactMap(\.string)
        guard namespace.isBeingDeleted, finalizers.contains("kubernetes") else { return ReconcileResult() }
        var remainders: [RemainingObjects] = []
        // A group that becomes available during the sweep is not swept in this round.
        let skipped = served.unavailable()
        for phase in phases where !remainders.contains(where: \.blocksDeletion) {
            for resource in phase { remainders.append(await deleteAll(resource, namespace.name, leader)) }
        }
        // The namespace may still contain objects of unavailable API groups.
        let unavailable = Set(skipped + served.unavailable()).sorted()
        let conditions = NamespaceConditions.make(remainders, unavailable: unavailable, now: leader.now())
        var changes = updateConditions(namespace, conditions)
        let isBlocked = remainders.contains(where: \.blocksDeletion) || !unavailable.isEmpty
        if !isBlocked { changes.append(finalize(namespace, finalizers)) }
        var result = await leader.perform(changes)
        let hadConflict = result.failures.contains { $0.error.isConflict }
        result.failures.removeAll { $0.error.isConflict || $0.error.isNotFound }
        if isBlocked || hadConflict {
            result.requeueAfter = isBlocked ? Self.retryDelay(namespace, now: leader.now()) : 50
        }
        return result
    }

    /// The retry delay: 250 ms plus an eighth of the time since the deletion began, and at most 8 seconds.
    static func retryDelay(_ namespace: JSON, now: Int64) -> Int64 {
        let since = Timestamp.milliseconds(namespace["metadata", "deletionTimestamp"]?.string ?? "") ?? now
        return min(max(now &- since, 0) / 8 + 250, 8_000)
    }

    /// Deletes the objects of one resource in the namespace, and reports those that remain.
    private func deleteAll(
        _ served: ServedResource, _ namespace: String, _ leader: ActingLeader
    ) async -> RemainingObjects {
        let resource = served.resource
        do throws(StatusError) {
            if served.allows("deletecollection") {
                try await leader.client.deleteCollection(
                    resource, namespace: namespace, ListOptions(), DeleteOptions(propagationPolicy: "Background"))
            }
            let remaining = try await leader.client.list(resource, namespace: namespace, ListOptions()).items
            if !served.allows("deletecollection") {
                for item in remaining {
                    let target = Target(namespace: namespace, name: item.name, uid: item.uid)
                    _ = await leader.perform([.delete(resource, target, DeleteOptions(uid: item.uid))])
                }
            }
            let finalizers = Dictionary(remaining.flatMap(\.finalizers).map { ($0, 1) }, uniquingKeysWith: +)
            return RemainingObjects(resource, count: remaining.count, finalizers: finalizers)
        } catch {
            let isMethodNotAllowed = error.code == 405
            if error.isNotFound || isMethodNotAllowed { return RemainingObjects(resource) }
            return RemainingObjects(resource, error: error.message)
        }
    }

    /// Writes the conditions when they differ from those that the namespace shows.
    private func updateConditions(_ namespace: JSON, _ wanted: [JSON]) -> [Change] {
        var conditions = namespace["status", "conditions"]?.elements ?? []
        for condition in wanted {
            if let i = conditions.firstIndex(where: { $0["type"] == condition["type"] }) {
                let isSame = ["status", "reason", "message"].allSatisfy { conditions[i][$0] == condition[$0] }
                if !isSame { conditions[i] = condition }
            } else {
                conditions.append(condition)
            }
        }
        guard conditions != namespace["status", "conditions"]?.elements else { return [] }
        var object = namespace
        object["status", "conditions"] = .array(conditions)
        return [.updateStatus(.namespaces, object)]
    }

    /// Removes the `kubernetes` finalizer. The update fails if the namespace has changed since it was read, so a
    /// finalizer that another client has added is not lost.
    private func finalize(_ namespace: JSON, _ finalizers: [String]) -> Change {
        var object = namespace
        object["spec", "finalizers"] = .array(finalizers.filter { $0 != "kubernetes" }.map(JSON.string))
        return .update(.namespaces, object, subresource: "finalize")
    }
}
