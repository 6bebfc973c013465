// Mistakes that the simulation can plant between a correct part and its API server: the part then sees or sends what a
// faulty one would. The tests demand that each is found by its law, which shows that the laws and the faults work.
import Fencing
import API
import KVCore

enum Mistake: String, CaseIterable, Sendable {
    // Tern had these.
    case newLeaderTrustsOldCaches, orphansAreCollected, kubeletIgnoresForeignConditions, endpointsOutliveService
    case jobEndsBeforeItsStart, unknownOutcomeCountsAsFailure, kubeletReplacesConditions, leaseRetryOverflows
    case newNodeGetsNoLease, newNodeGetsNoVolumes, daemonIgnoresOrphanedRevisions, killOfLostContainerNeverEnds
    case lateBindingLosesRoom, wallClockEndsAttachment
    // Leadership and caches.
    case formerLeaderGoesOn, noExpectations, collectorTrustsCache, storeIgnoresGuards, portsAreNotReserved
    // Controllers.
    case rolloutIgnoresSurge, jobKeepsFinalizers, jobPodsAreUntracked, budgetAllowsTooMany, deletionIsForced
    case finalizersAreStripped, volumeSeemsShared, silentNodeStaysReady, statusNeverMatches, daemonMissesDeletions
    // The scheduler and the kubelet.
    case schedulerIgnoresRequests, schedulerIgnoresTaints, schedulerIgnoresAffinity, kubeletMissesDeletions
    // Heartbeats and restores.
    case followerKeepsHeartbeats, restoreKeepsRevision
    // The data of applications.
    case writersSeemReadOnly, returnEndsOriginal, replacementsPreempt, evictionErasesVolume

    // Fencing.
    case guardWithoutWatchdog, startNeedsNoPermit, fenceIgnoresWitnesses, workerIgnoresFence, nobodyVouches,
        testimonyIsLost, restoreAwaitsNoReports

    var needsFencing: Bool { Self.allCases.drop { $0 != .guardWithoutWatchdog }.contains(self) }

    var needsData: Bool { [.secondWriter, .originalsStay, .dataStays].contains(law) }

    /// The law that must find it.
    var law: Law {
        switch self {
        case .newLeaderTrustsOldCaches, .unknownOutcomeCountsAsFailure, .formerLeaderGoesOn, .noExpectations,
            .rolloutIgnoresSurge:
            .podCount
        case .orphansAreCollected, .collectorTrustsCache, .finalizersAreStripped: .ownership
        case .kubeletIgnoresForeignConditions, .endpointsOutliveService, .jobEndsBeforeItsStart, .daemonMissesDeletions,
            .kubeletMissesDeletions, .newNodeGetsNoLease, .newNodeGetsNoVolumes, .daemonIgnoresOrphanedRevisions,
            .killOfLostContainerNeverEnds:
            .settles
        case .storeIgnoresGuards, .portsAreNotReserved: .oneAddress
        case .kubeletReplacesConditions: .foreignCondition
        case .leaseRetryOverflows: .noCrash
        case .jobKeepsFinalizers, .jobPodsAreUntracked: .jobCount
        case .budgetAllowsTooMany: .budget
        case .writersSeemReadOnly: .secondWriter
        case .returnEndsOriginal, .replacementsPreempt: .originalsStay
        case .evictionErasesVolume: .dataStays
        case .deletionIsForced, .guardWithoutWatchdog, .startNeedsNoPermit, .fenceIgnoresWitnesses, .workerIgnoresFence:
            .oneOrdinal
        case .followerKeepsHeartbeats: .staysReady
        case .restoreKeepsRevision: .settles
        case .restoreAwaitsNoReports: .oneOrdinal
        case .nobodyVouches: .keepsRunning
        case .testimonyIsLost: .moves
        case .volumeSeemsShared, .wallClockEndsAttachment: .oneWriter
        case .silentNodeStaysReady: .deadEndpoint
        case .statusNeverMatches: .rests
        case .schedulerIgnoresRequests, .schedulerIgnoresTaints, .schedulerIgnoresAffinity, .lateBindingLosesRoom:
            .placement
        }
    }

    /// The part that makes it.
    var role: Writer.Role {
        switch self {
        case .kubeletIgnoresForeignConditions, .kubeletMissesDeletions, .kubeletReplacesConditions,
            .leaseRetryOverflows, .newNodeGetsNoLease, .killOfLostContainerNeverEnds, .workerIgnoresFence:
            .kubelet
        case .schedulerIgnoresRequests, .schedulerIgnoresTaints, .schedulerIgnoresAffinity, .lateBindingLosesRoom,
            .replacementsPreempt:
            .scheduler
        default: .controllers
        }
    }

    // MARK: requests

    func send(_ request: Request, through route: any Route, in world: World) async -> Reply {
        if let reply = invented(for: request, route, world) { return reply }
        if self == .finalizersAreStripped, request.verb == .delete, request.resource == .pods {
            var strip = request
            (strip.verb, strip.body) = (.patch, ["metadata": ["finalizers": []]])
            _ = await route.send(strip)
        }
        if self == .evictionErasesVolume, request.verb == .delete, request.resource == .pods,
            let claim = world.truth.get(.pods, request.name)?.claim, let volume = world.truth.volume(ofClaim: claim)
        {
            var erase = Request(verb: .delete, resource: .persistentVolumes, name: volume.name)
            _ = await route.send(erase)
            (erase.verb, erase.body) = (.patch, ["metadata": ["finalizers": []]])
            _ = await route.send(erase)
        }
        if self == .returnEndsOriginal, request.verb == .delete, request.resource == .pods,
            let original = world.truth.get(.pods, request.name).flatMap({ Replacement.originals(of: $0).first })
        {
            return await route.send(Request(verb: .delete, resource: .pods, namespace: App.namespace, name: original))
        }
        if repeatsForEver(request) { await pause(500) }
        let reply = await route.send(altered(request))
        if self == .leaseRetryOverflows, request.resource == .leases { countRenewal(reply, in: world) }
        switch reply {
        case .failure(let error):
            let isSure = [.unknownOutcomeCountsAsFailure, .lateBindingLosesRoom].contains(self)
            guard isSure, error.code == 504 else { return .failure(error) }
            return .failure(Status.internalError("nothing was written"))
        case .success(var answer):
            if self == .noExpectations, request.createsPod { answer.object["metadata", "resourceVersion"] = "1" }
            if self == .wallClockEndsAttachment, request.verb == .get, Self.seemsLost(answer.object) {
                answer.object["spec", "taints"] = [["key": "node.kubernetes.io/out-of-service"]]
            }
            if request.namespace == "kube-node-lease" { falsify(lease: &answer.object) }
            answer.list.items = answer.list.items.map { shown($0, of: request.resource) }
            return .success(answer)
        }
    }

    private func falsify(lease: inout JSON) {
        switch self {
        case .workerIgnoresFence: lease[note: .fenced] = nil
        case .testimonyIsLost: lease[note: .testimony] = nil
        case .fenceIgnoresWitnesses:
            (lease[note: .testimony], lease["spec", "renewTime"]) = (["same"], .string("\(timeline.now)"))
        default: break
        }
    }

    /// Whether a Node has been unreachable for six minutes, by the time in its status and this machine's wall clock.
    private static func seemsLost(_ node: JSON) -> Bool {
        guard let ready = node.condition("Ready"), ready["status"] == "Unknown",
            let since = Timestamp.milliseconds(ready["lastTransitionTime"]?.string ?? "")
        else { return false }
        return Int64(Timestamp.nowSeconds() * 1000) - since >= 360_000
    }

    /// Such requests are slowed down, because a loop without a pause would make the run take minutes.
    private func repeatsForEver(_ request: Request) -> Bool {
        switch self {
        case .statusNeverMatches: request.resource == .replicaSets && request.subresource == "status"
        case .daemonIgnoresOrphanedRevisions: request.resource == .controllerRevisions && request.verb == .get
        default: false
        }
    }

    /// A pause of 200 ms in nanoseconds that doubles after each failure overflows at the 36th.
    private func countRenewal(_ reply: Reply, in world: World) {
        let machine = Writer.current.machine
        guard case .failure = reply else { return world.failedRenewals[machine] = nil }
        world.failedRenewals[machine, default: 0] += 1
        precondition(world.failedRenewals[machine, default: 0] < 36, "the pause between renewals overflows")
    }

    /// An answer to a request that does not reach the server.
    private func invented(for request: Request, _ route: any Route, _ world: World) -> Reply? {
        let nothing = Reply.success(Answer(list: ObjectList(items: [], resourceVersion: "0")))
        func isNew(node name: String) -> Bool {
            world.truth.get(.nodes, name).flatMap { world.laws.createdAt[$0.uid] } ?? 0 > world.bootRevision
        }
        switch (self, request.verb) {
        case (.newNodeGetsNoLease, _) where request.resource == .leases && isNew(node: Writer.current.machine):
            return .failure(Status.notFound(.leases, request.name))
        case (.newNodeGetsNoVolumes, .create) where request.resource == AttachedVolume.attachments:
            return isNew(node: request.body.nodeName) ? nothing : nil
        case (.newLeaderTrustsOldCaches, .bookmarks): return nothing
        case (.orphansAreCollected, .list) where request.namespace != nil && request.listing.isMetadataOnly:
            return world.truth.get(.namespaces, App.namespace)?.isBeingDeleted == true ? nil : nothing
        case (.endpointsOutliveService, .delete) where [.endpoints, .endpointSlices].contains(request.resource):
            return nothing
        case (.collectorTrustsCache, .get) where request.resource.group == "apps":
            let isLate = (route as? InnerRoute)?.master.lagging.contains(request.resource) == true
            return isLate ? .failure(Status.notFound(request.resource, request.name)) : nil
        case (.jobKeepsFinalizers, .patch) where request.body.text.contains("job-tracking"):
            return timeline.chance.happens(percent: 30) ? nothing : nil
        case (.silentNodeStaysReady, .update), (.silentNodeStaysReady, .patch):
            // The taint alone would take the node's pods out of their Services.
            if request.resource == .nodes, request.body.text.contains("node.kubernetes.io/unreachable") {
                return nothing
            }
            return request.subresource == "status" && [.nodes, .pods].contains(request.resource) ? nothing : nil
        default: return nil
        }
    }

    private func altered(_ given: Request) -> Request {
        var request = given
        switch self {
        case .jobEndsBeforeItsStart where request.resource == .jobs && request.body["status", "completionTime"] != nil:
            request.body["status", "completionTime"] = .string(Timestamp.seconds(Int64(Timestamp.nowSeconds() * 1000)))
        case .jobPodsAreUntracked where request.createsPod: request.body["metadata", "finalizers"] = nil
        case .budgetAllowsTooMany where request.resource == .podDisruptionBudgets && request.verb == .update:
            request.body["status", "disruptionsAllowed"] = .int(Int64(given.body.number("status", "currentHealthy")))
        case .deletionIsForced where request.resource == .pods: request.deletion.gracePeriodSeconds = 0
        case .kubeletReplacesConditions where request.resource == .pods && request.verb == .patch:
            let conditions = given.body["status", "conditions"]?.elements ?? []
            request.body["status", "conditions"] = .array(conditions.filter { $0["type"] != "DisruptionTarget" })
        case .statusNeverMatches where request.resource == .replicaSets && request.subresource == "status":
            request.body["status", "terminatingReplicas"] = .int(timeline.now)
        default: break
        }
        return request
    }

    /// The transaction that the store executes.
    func altered(_ txn: Txn) -> Txn {
        var txn = txn
        func has(_ key: Key, _ part: String) -> Bool { String(decoding: key.bytes, as: UTF8.self).contains(part) }
        switch self {
        case .storeIgnoresGuards where txn.compares.contains(where: { has($0.range.lower, "/first") }):
            txn.compares = []
        case .portsAreNotReserved:
            txn.success.removeAll { if case .put(let put) = $0 { has(put.key, "/nodeport/") } else { false } }
        default: break
        }
        return txn
    }

    // MARK: watches

    /// nil: the part does not get the event.
    func shown(_ event: WatchEvent, of resource: GroupVersionResource) -> WatchEvent? {
        switch event {
        case .added(let object): .added(shown(object, of: resource))
        case .modified(let object):
            object.isBeingDeleted && missesDeletion(of: object) ? nil : .modified(shown(object, of: resource))
        case .deleted(let object): self == .daemonMissesDeletions && missesDeletion(of: object) ? nil : event
        case .bookmark: event
        }
    }

    private func missesDeletion(of object: JSON) -> Bool {
        self == .kubeletMissesDeletions || (self == .daemonMissesDeletions && object.ownerKind == "DaemonSet")
    }

    private func shown(_ given: JSON, of resource: GroupVersionResource) -> JSON {
        var object = given
        switch (self, resource) {
        case (.kubeletIgnoresForeignConditions, .pods): object["metadata", "resourceVersion"] = ""
        case (.rolloutIgnoresSurge, .deployments) where object["spec", "strategy", "rollingUpdate"] != nil:
            object["spec", "strategy", "rollingUpdate", "maxSurge"] = "100%"
        case (.daemonIgnoresOrphanedRevisions, .controllerRevisions)
        where object.ownerUID == nil && object.app == App.agent.name:
            object["metadata", "labels"] = nil
        case (.volumeSeemsShared, .persistentVolumes):
            object["spec", "accessModes"] = ["ReadWriteOnce", "ReadWriteMany"]
        case (.schedulerIgnoresRequests, .pods): object["spec", "containers"] = [["name": "main"]]
        case (.schedulerIgnoresAffinity, .pods) where object.ownerKind != "DaemonSet": object["spec", "affinity"] = nil
        case (.writersSeemReadOnly, .pods): object["spec", "containers"] = [["name": "main"]]
        case (.writersSeemReadOnly, .replicaSets) where object.ownerUID == nil:
            object["spec", "template", "spec", "containers"] = [["name": "main", "image": "server:0"]]
        case (.replacementsPreempt, .pods): object["metadata", "annotations"] = nil
        case (.schedulerIgnoresTaints, .nodes): object["spec", "taints"] = nil
        default: break
        }
        return object
    }
}

extension Setup {
    /// A planted mistake gets what it needs. Several alter the requests for Leases, so heartbeats would hide them.
    init(fences: Bool, restores: Bool, renewsLeases: Bool, keepsData: Bool, for mistake: Mistake?) {
        self.keepsData = keepsData || mistake?.needsData == true
        self.fences = fences || mistake?.needsFencing == true
        self.restores = restores || mistake == .restoreKeepsRevision || mistake == .restoreAwaitsNoReports
        let needsLeases: Bool = mistake.map { $0 != .followerKeepsHeartbeats && !$0.needsData } ?? false
        sendsHeartbeats = !self.fences && !renewsLeases && !needsLeases
    }
}
