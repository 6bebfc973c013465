// The two controllers of CustomResourceDefinitions. One accepts a CRD's names and marks it as established. The other
// deletes all objects of a terminating CRD, and then lets the CRD go.

import API

struct DefinitionLoops: ControllerArea {
    private static let cleanup = "customresourcecleanup.apiextensions.k8s.io"
    private let caches: Caches
    private let names: Loop
    private let removal: Loop

    init(_ setup: ControllerSetup) {
        caches = setup.caches
        names = Self.names(setup)
        removal = Self.removal(setup)
    }

    func connect() {
        caches.definitions.onChange { [names, removal] key, old, new in
            if let group = (new ?? old)?.group { names.enqueue(group) }
            if new?.isBeingDeleted == true { removal.enqueue(key) }
        }
    }

    /// Creates the naming controller. Its queue keys are API groups, because names must be unique within a group.
    private static func names(_ setup: ControllerSetup) -> Loop {
        let (caches, canTrust) = (setup.caches, setup.options.canTrust)
        return Loop(
            "crd-naming-controller", setup, width: 4, seed: { Set(caches.definitions.all.map(\.group)).sorted() }
        ) {
            group, leader in
            let definitions = caches.definitions.values("group:\(group)").filter { !$0.isBeingDeleted }
            return await leader.perform(DefinitionNamesPlan.changes(definitions, now: leader.now(), canTrust: canTrust))
        }
    }

    private static func removal(_ setup: ControllerSetup) -> Loop {
        let caches = setup.caches
        return Loop("crd-finalizer", setup, seed: { caches.definitions.keys }) { key, leader in
            guard let definition = caches.definitions.get(key), definition.isBeingDeleted,
                definition.finalizers.contains(cleanup)
            else { return Performed() }
            return await remove(definition, leader)
        }
    }

    private static func remove(_ definition: DefinitionView, _ leader: ActingLeader) async -> Performed {
        var ended = ("NeverEstablished", "resource was never established")
        if definition.holds("Established") {
            do throws(StatusError) {
                let left = try await removeObjects(definition, leader)
                if left > 0 { return await report(definition, left, leader) }
            } catch {
                return Performed(again: 500)
            }
            ended = ("InstanceDeletionCompleted", "removed all instances")
        }
        let left = definition.finalizers.filter { $0 != cleanup }.map { JSON.string($0) }
        if left.isEmpty {
            return await leader.perform([definition.patch(["metadata": ["finalizers": nil]], subresource: nil)])
        }
        // Another finalizer keeps the definition. The condition reports that all objects are gone.
        if definition.holds("Terminating") {
            var conditions = definition.conditions
            Conditions.set(&conditions, Conditions.make("Terminating", "False", ended.0, ended.1, now: leader.now()))
            return await leader.perform([
                definition.patch(["status": ["conditions": .array(conditions)]], subresource: "status")
            ])
        }
        return await leader.perform([definition.patch(["metadata": ["finalizers": .array(left)]], subresource: nil)])
    }

    /// Sets the `Terminating` condition while objects of the CRD remain, and checks again soon.
    private static func report(_ definition: DefinitionView, _ left: Int, _ leader: ActingLeader) async -> Performed {
        var conditions = definition.conditions
        let text = "CustomResource deletion is in progress"
        Conditions.set(
            &conditions, Conditions.make("Terminating", "True", "InstanceDeletionInProgress", text, now: leader.now()))
        var performed = Performed()
        if conditions != definition.conditions {
            performed = await leader.perform([
                definition.patch(["status": ["conditions": .array(conditions)]], subresource: "status")
            ])
        }
        performed.again = 250
        return performed
    }

    /// Deletes every object of the kind. Returns how many are left. No new ones are created: the API refuses them while
    /// the definition is being deleted.
    private static func removeObjects(
        _ definition: DefinitionView, _ leader: ActingLeader
    ) async throws(StatusError) -> Int {
        let resource = GroupVersionResource(definition.group, definition.storageVersion, definition.accepted.plural)
        do throws(StatusError) {
            let found = try await leader.client.list(resource, namespace: nil, ListOptions()).items
            let waiting = found.filter { !$0.isBeingDeleted }
            for namespace in Set(waiting.map(\.namespace)).sorted() {
                try await leader.client.deleteCollection(
                    resource, namespace: namespace.isEmpty ? nil : namespace, ListOptions(), DeleteOptions())
            }
            if waiting.isEmpty { return found.count }
            return try await leader.client.list(resource, namespace: nil, ListOptions()).items.count
        } catch {
            // The resource is not served, because a built-in resource has the same name. The CRD then has no objects.
            if error.isNotFound { return 0 }
            throw error
        }
    }
}
