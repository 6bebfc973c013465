// The two controllers of CustomResourceDefinitions. One accepts a CRD's names and marks it as established. The other
// deletes all objects of a terminating CRD, and then lets the CRD go.

import API

struct DefinitionLoops: ControllerArea {
    private static let cleanupFinalizer = "customresourcecleanup.apiextensions.k8s.io"
    private let caches: Caches
    private let namingLoop: Loop
    private let finalizerLoop: Loop

    init(_ setup: ControllerSetup) {
        caches = setup.caches
        namingLoop = Self.namingLoop(setup)
        finalizerLoop = Self.finalizerLoop(setup)
    }

    func registerHandlers() {
        caches.definitions.onChange { [namingLoop, finalizerLoop] key, old, new in
            if let group = (new ?? old)?.group { namingLoop.enqueue(group) }
            if new?.isBeingDeleted == true { finalizerLoop.enqueue(key) }
        }
    }

    /// Creates the naming controller. Its queue keys are API groups, because names must be unique within a group.
    private static func namingLoop(_ setup: ControllerSetup) -> Loop {
        let (caches, canTrust) = (setup.caches, setup.options.canTrust)
        return Loop(
            "crd-naming-controller", setup, width: 4, seed: { Set(caches.definitions.all.map(\.group)).sorted() }
        ) {
            group, leader in
            let definitions = caches.definitions.values("group:\(group)").filter { !$0.isBeingDeleted }
            return await leader.perform(DefinitionNamesPlan.changes(definitions, now: leader.now(), canTrust: canTrust))
        }
    }

    private static func finalizerLoop(_ setup: ControllerSetup) -> Loop {
        let (caches, collector) = (setup.caches, setup.collector)
        return Loop("crd-finalizer", setup, seed: { caches.definitions.keys }) { key, leader in
            guard let definition = caches.definitions.get(key), definition.isBeingDeleted,
                definition.finalizers.contains(cleanupFinalizer)
            else { return ReconcileResult() }
            return await finalize(definition, collector, leader)
        }
    }

    /// Deletes the objects of a terminating CRD, and removes the cleanup finalizer once none is left.
    private static func finalize(
        _ definition: DefinitionView, _ collector: GarbageCollector, _ leader: ActingLeader
    ) async -> ReconcileResult {
        var completion = (reason: "NeverEstablished", message: "resource was never established")
        if definition.isConditionTrue("Established") {
            do throws(StatusError) {
                let remainingCount = try await removeObjects(definition, collector, leader)
                if remainingCount > 0 { return await reportRemainingObjects(definition, leader) }
            } catch {
                return ReconcileResult(requeueAfter: 500)
            }
            completion = ("InstanceDeletionCompleted", "removed all instances")
        }
        let otherFinalizers = definition.finalizers.filter { $0 != cleanupFinalizer }.map { JSON.string($0) }
        if otherFinalizers.isEmpty {
            return await leader.perform([definition.patch(["metadata": ["finalizers": nil]], subresource: nil)])
        }
        // Another finalizer keeps the definition. The condition reports that all objects are gone.
        if definition.isConditionTrue("Terminating") {
            var conditions = definition.conditions
            Conditions.set(
                &conditions,
                Conditions.make("Terminating", "False", completion.reason, completion.message, now: leader.now()))
            return await leader.perform([
                definition.patch(["status": ["conditions": .array(conditions)]], subresource: "status")
            ])
        }
        return await leader.perform([
            definition.patch(["metadata": ["finalizers": .array(otherFinalizers)]], subresource: nil)
        ])
    }

    /// Sets the `Terminating` condition while objects of the CRD remain, and checks again soon.
    private static func reportRemainingObjects(
        _ definition: DefinitionView, _ leader: ActingLeader
    ) async -> ReconcileResult {
        var conditions = definition.conditions
        let text = "CustomResource deletion is in progress"
        Conditions.set(
            &conditions, Conditions.make("Terminating", "True", "InstanceDeletionInProgress", text, now: leader.now()))
        var result = ReconcileResult()
        if conditions != definition.conditions {
            result = await leader.perform([
                definition.patch(["status": ["conditions": .array(conditions)]], subresource: "status")
            ])
        }
        result.requeueAfter = 250
        return result
    }

    /// Deletes every object of the kind. Returns how many are left. No new ones are created: the API refuses them while
    /// the definition is being deleted. Once none is left, the garbage collector learns that these owners are gone.
    private static func removeObjects(
        _ definition: DefinitionView, _ collector: GarbageCollector, _ leader: ActingLeader
    ) async throws(StatusError) -> Int {
        let resource = GroupVersionResource(definition.group, definition.storageVersion, definition.accepted.plural)
        // Read before the lists, so that an empty list proves the deletion of each of them.
        let owners = collector.owners(ofKind: GroupVersionKind(definition.group, "", definition.accepted.kind))
        do throws(StatusError) {
            let objects = try await leader.client.list(resource, namespace: nil, ListOptions()).items
            let notYetDeleted = objects.filter { !$0.isBeingDeleted }
            for namespace in Set(notYetDeleted.map(\.namespace)).sorted() {
                try await leader.client.deleteCollection(
                    resource, namespace: namespace.isEmpty ? nil : namespace, ListOptions(), DeleteOptions())
            }
            var remaining = objects.count
            if !notYetDeleted.isEmpty {
                remaining = try await leader.client.list(resource, namespace: nil, ListOptions()).items.count
            }
            if remaining == 0 { collector.recordDeletion(of: owners.union(objects.map(\.uid))) }
            return remaining
        } catch {
            // The resource is not served, because a built-in resource has the same name. The CRD then has no objects.
            if error.isNotFound { return 0 }
            throw error
        }
    }
}
