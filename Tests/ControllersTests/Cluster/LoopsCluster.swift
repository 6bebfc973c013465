// The control loops on the real API server over a one-peer store, with hollow nodes: they renew their leases, say that
// bound pods run, and finish deletions, as a kubelet would. The tests cover the whole path from an object to its
// consequences.
import API
import APIServer
import Access
import Admission
import Controllers
import Foundation
import KVReplica
import Logging
import NIOCore
import NIOPosix
import NetHTTP
import NetPKI
import Scheduler
import Synchronization
import TestSupport

let loopsNow: @Sendable () -> Int64 = { Int64(Timestamp.nowSeconds() * 1000) }

final class LoopsCluster: Sendable {
    let replica: Replica
    let server: APIServer
    let controllers: ControllerGroup
    let scheduler: SchedulerLoop
    let client: InProcessClient
    private let directory: String
    private let group: MultiThreadedEventLoopGroup
    private let hollow = Mutex<[String: Task<Void, Never>]>([:])
    private let term = Mutex<TermClient?>(nil)

    /// `graceMilliseconds`: the grace period of silent nodes. It is long, since hollow nodes renew late on a busy
    /// machine. The controllers see changes of pods `lag` after they happened.
    init(
        podRange: String = "10.244.0.0/16", graceMilliseconds: Int64 = 60_000, lag: Duration = .zero,
        authority: Controllers.CertificateAuthority? = nil, cloud: (any CloudProvider)? = nil,
        profiles: SchedulerConfiguration = SchedulerConfiguration(), broken: BrokenLists = BrokenLists()
    ) async throws {
        directory = NSTemporaryDirectory() + "tern-loops-\(UInt32.random(in: 0...UInt32.max))"
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        var logger = Logger(label: "test")
        logger.logLevel = .error
        group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        replica = try Replica(.single(dataDirectory: directory + "/data", logger: logger))
        try await replica.start()
        let key = try ServiceAccountKey.make(.es256)
        let policy = Policy(PolicyConfiguration(serviceAccountKey: key))
        server = APIServer(
            APIServerConfiguration(name: "m1"), store: replica, schema: SchemaTable(), policy: policy,
            metrics: MetricsRegistry(), group: group,
            logger: logger)
        server.start()
        client = server.client()
        try await Bootstrap(client: client).run()
        let catalogue = server.catalogue
        let served = ServedResources(
            current: { catalogue.current.schema.served.map { ServedResource($0) } },
            onChange: { catalogue.onChange($0) })
        var options = ControllerOptions(identity: "m1", rootCA: "-----BEGIN CERTIFICATE-----\n", served: served)
        options.authority = authority
        options.cloud = cloud
        options.signToken = { claims in try key.sign(claims: claims.serialized()) }
        options.checkTypes = { PolicyTypeCheck(catalogue.current.schema).warnings($0) }
        options.podRanges = podRange.split(separator: ",").compactMap { PodRange(String($0)) }
        options.nodeLifecycle.gracePeriodMilliseconds = graceMilliseconds
        options.nodeLifecycle.monitorPeriodMilliseconds = 200
        controllers = ControllerGroup(client: LaggingClient(base: client, lag: lag, broken: broken), options: options)
        var scheduling = SchedulerOptions(identity: "m1")
        scheduling.configuration = profiles
        scheduler = SchedulerLoop(client: client, options: scheduling)
        controllers.consult(
            { [scheduler] in scheduler.choice(forCopyOf: $0) },
            spare: { [scheduler] in scheduler.spare(for: $0, isNamed: $1) })
        controllers.start()
        scheduler.start()
        activate()
    }

    /// A new term as the leader begins.
    func activate() {
        let leader = TermClient(client)
        term.withLock { $0 = leader }
        controllers.activate(client: leader)
        scheduler.activate(client: leader)
    }

    /// The term ends: no write of its loops has an effect any more.
    func deactivate() async throws {
        controllers.deactivate()
        scheduler.deactivate()
        try await term.withLock { $0 }?.end()
    }

    func stop() async {
        hollow.withLock { tasks in for task in tasks.values { task.cancel() } }
        controllers.stop()
        scheduler.stop()
        server.drain()
        await replica.stop()
        do {
            try await group.shutdownGracefully()
            try FileManager.default.removeItem(atPath: directory)
        } catch {
            print("after the test: \(error)")
        }
    }

    // Hollow nodes.

    func join(_ name: String) async throws {
        let lease: JSON = [
            "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
            "metadata": ["name": .string(name), "namespace": "kube-node-lease"],
            "spec": ["holderIdentity": .string(name), "renewTime": .string(Timestamp.microseconds(loopsNow()))]
        ]
        _ = try await client.create(.leases, namespace: "kube-node-lease", lease)
        var object = node(name)
        for field in ["uid", "resourceVersion", "creationTimestamp"] { object["metadata", field] = nil }
        object["spec"] = [:]
        object["status", "conditions"] = [
            [
                "type": "Ready", "status": "True", "reason": "KubeletReady", "message": "ok",
                "lastHeartbeatTime": .string(Timestamp.seconds(loopsNow())),
                "lastTransitionTime": .string(Timestamp.seconds(loopsNow()))
            ]
        ]
        object["status", "capacity"] = object["status", "allocatable"]
        _ = try await client.create(.nodes, namespace: nil, object)
        revive(name)
    }

    /// Stops the node's kubelet without a last status.
    func kill(_ name: String) { hollow.withLock { $0.removeValue(forKey: name) }?.cancel() }

    func revive(_ name: String) {
        let task = Task { [client] in
            var address = 1
            while !Task.isCancelled {
                do { try await Self.beat(client, name, &address) } catch {}
                do { try await Task.sleep(for: .milliseconds(50)) } catch { return }
            }
        }
        hollow.withLock { $0[name] = task }
    }

    private static func beat(_ client: InProcessClient, _ name: String, _ address: inout Int) async throws {
        let renewal: JSON = ["spec": ["renewTime": .string(Timestamp.microseconds(loopsNow()))]]
        _ = try await client.patch(
            .leases, namespace: "kube-node-lease", name: name, subresource: nil, type: .merge, renewal)
        let own = try await client.get(.nodes, namespace: nil, name: name)
        if own["status"]?["conditions"]?[0]?["status"] != "True" {
            let ready: JSON = [
                "status": ["conditions": [["type": "Ready", "status": "True", "reason": "KubeletReady"]]]
            ]
            _ = try await client.patch(
                .nodes, namespace: nil, name: name, subresource: "status", type: .strategic, ready)
        }
        for pod in try await client.list(.pods, namespace: nil, ListOptions(fieldSelector: "spec.nodeName=\(name)"))
            .items
        {
            if pod.isBeingDeleted {
                try await client.delete(
                    .pods, namespace: pod.namespace, name: pod.name, DeleteOptions(gracePeriodSeconds: 0, uid: pod.uid))
            } else if pod["status", "phase"]?.string == "Pending" {
                address += 1
                let range = own["spec", "podCIDR"]?.string ?? "10.9.9.0/24"
                let ip = range.split(separator: ".").dropLast().joined(separator: ".") + ".\(address)"
                var status = readyStatus(ip, since: loopsNow())
                if pod["spec", "containers"]?[0]?["image"]?.string == "broken" {
                    status["conditions"] = [
                        [
                            "type": "Ready", "status": "False",
                            "lastTransitionTime": .string(Timestamp.seconds(loopsNow()))
                        ]
                    ]
                }
                // A container of this image succeeds at once.
                if pod["spec", "containers"]?[0]?["image"]?.string == "done" {
                    status["phase"] = "Succeeded"
                    status["conditions"] = [["type": "Ready", "status": "False", "reason": "PodCompleted"]]
                }
                _ = try await client.patch(
                    .pods, namespace: pod.namespace, name: pod.name, subresource: "status", type: .strategic,
                    ["status": status])
            }
        }
    }

    // Waiting.

    /// As `eventualValue`; that an object is not found means that it is not there yet.
    @discardableResult
    func wait<Value>(
        _ what: String, file: String = #fileID, line: Int = #line, _ find: () async throws -> Value?
    ) async throws -> Value {
        try await eventualValue(what, file: file, line: line) { () async throws -> Value? in
            do { return try await find() } catch let error as StatusError where error.isNotFound { return nil }
        }
    }

    /// As `eventually`, in the same way.
    func until(
        _ what: String, file: String = #fileID, line: Int = #line, _ holds: () async throws -> Bool
    ) async throws {
        try await wait(what, file: file, line: line) { () async throws -> Bool? in try await holds() ? true : nil }
    }

    /// Returns after a node's kubelet has renewed its lease so often: a time that grows as the machine gets busier.
    func renewals(_ count: Int, of node: String) async throws {
        var seen: Set<String> = []
        try await until("\(node) renews its lease") {
            let lease = try await client.get(.leases, namespace: "kube-node-lease", name: node)
            seen.insert(lease.resourceVersion)
            return seen.count > count
        }
    }

    func pods(_ selector: String = "", in namespace: String = "default") async throws -> [JSON] {
        try await client.list(.pods, namespace: namespace, ListOptions(labelSelector: selector)).items
    }

    /// Waits for a pod's ServiceAccount, which a controller may not have made yet.
    func make(_ resource: GroupVersionResource, _ object: JSON, in namespace: String = "default") async throws -> JSON {
        try await eventualValue("the pod's ServiceAccount exists") { () async throws -> JSON? in
            do {
                return try await client.create(resource, namespace: namespace, object)
            } catch let error as StatusError where error.message.contains("error looking up service account") {
                return nil
            }
        }
    }
}
