// The last part of a restore or a move: it holds the claims' pods, and makes the files that a node has received the
// volumes' data. One write of a PersistentVolume decides that, and only while the hold is still there (decision 0137).
import API
import APIClient
import LocalVolumes
import NIOCore
import NetHTTP
import Polling
import Program

struct VolumeSwitch: Sendable {
    enum Kind: Sendable {
        /// It does not wait for the pods of a node that is down.
        case restore
        case move
    }

    struct Item: Sendable {
        /// Without a UID, the claim is created.
        let claim: JSON
        /// Without a UID, the volume is created.
        let volume: JSON
        /// The backup that the new data comes from; nil if the volume's record stays.
        var lastCopy: LastCopy?

        var key: String { "\(claim.namespace)/\(claim.name)" }
    }

    /// The controller ends a hold that was not renewed for so long.
    private static let holdSeconds: Int = 30
    private static let stopSecondsMax: Int = 900

    let kind: Kind
    let client: RESTClient
    let items: [Item]
    /// The Node that gets the volumes.
    let node: JSON
    private let generation: Int64

    private var existing: [Item] { items.filter { !$0.volume.uid.isEmpty } }

    init(_ kind: Kind, _ client: RESTClient, _ items: [Item], to node: JSON) {
        (self.kind, self.client, self.items, self.node) = (kind, client, items, node)
        let former: Int64 = items.compactMap { VolumePlacement(of: $0.volume)?.generation }.max() ?? 0
        generation = max(former + 1, Int64(Timestamp.nowSeconds() * 1000))
    }

    /// Throws if a pod would not come back after its deletion.
    static func requireControllers(of pods: [JSON], using claims: Set<String>) throws {
        for pod in pods where pod.controllerReference == nil && !ClaimSurvey.claims(of: pod).isDisjoint(with: claims) {
            throw CommandFailure(
                "nothing was changed: the pod \(pod.name) must stop, and no controller would create it again. Save its "
                    + "manifest, and run: kubectl -n \(pod.namespace) delete pod \(pod.name)")
        }
    }

    /// Throws if the cluster would refuse one of the new claims, as in a namespace that is gone or has no quota left.
    static func requireAdmission(of items: [Item], _ client: RESTClient) async throws {
        for item in items where item.claim.uid.isEmpty {
            let response = try await client.raw(
                "POST", "/api/v1/namespaces/\(item.claim.namespace)/persistentvolumeclaims?dryRun=All",
                headers: [("content-type", "application/json")], body: ByteBuffer(bytes: item.claim.serialized()))
            guard response.status != 201 else { continue }
            let reason: String = ClusterConnection.message(response) ?? "status \(response.status)"
            throw CommandFailure("nothing was changed, because the claim \(item.key) cannot be created: \(reason)")
        }
    }

    /// Stops the pods, runs `lastPass`, and switches. `lastPass` returns the `StoredCopy.settledGroup` of each volume, by
    /// the volume's name.
    func run(into transfer: TransferClient, lastPass: () async throws -> JSON) async throws {
        var renewal: Task<Void, Never>?
        do {
            try await beginHold()
            renewal = Task { await keepHolding() }
            try await stopPods()
            let groups: JSON = try await lastPass()
            for item in items {
                var offer: JSON = request(item)
                offer["settledGroup"] = groups[item.volume.name]
                try await transfer.send(.offer, volume: item.volume.name, offer)
            }
        } catch {
            renewal?.cancel()
            await renewal?.value
            do { try await release(existing) } catch { printError("the pods start within a minute, because \(error)") }
            throw error
        }
        renewal?.cancel()
        await renewal?.value
        try await commit()
        do { try await tidy(transfer) } catch { printError("warning: \(error)") }
    }

    private func switched(_ volume: JSON, _ item: Item) -> JSON {
        var changed: JSON = VolumePlacement.volume(volume, on: node, generation: generation)
        if let copy = item.lastCopy { changed["metadata", "annotations", LastCopy.annotation] = .string(copy.text) }
        return changed
    }

    private func request(_ item: Item) -> JSON { ["claim": item.claim, "volume": switched(item.volume, item)] }

    /// Changes the present state of a PersistentVolume. `change` returns nil to leave it.
    private func update(_ item: Item, _ change: (JSON, VolumePlacement) throws -> JSON?) async throws {
        try await Wait(seconds: Self.holdSeconds).insist(while: { ($0 as? StatusError)?.isConflict == true }) {
            let volume: JSON = try await client.get(.persistentVolumes, namespace: nil, name: item.volume.name)
            guard volume.uid == item.volume.uid, let placement = VolumePlacement(of: volume) else {
                throw CommandFailure("the volume of \(item.key) was replaced meanwhile")
            }
            guard let changed = try change(volume, placement) else { return }
            _ = try await client.update(.persistentVolumes, namespace: nil, name: volume.name, changed)
        }
    }

    // MARK: The hold

    private var lapsingHold: VolumePlacement.Hold {
        VolumePlacement.Hold(generation: generation, until: Int64(Timestamp.nowSeconds()) + Int64(Self.holdSeconds))
    }

    /// It takes over the hold of another command, which then fails to commit. A hold without an end keeps that.
    private func beginHold() async throws {
        for item in existing {
            try await update(item) { volume, placement in
                guard placement.generation == VolumePlacement(of: item.volume)?.generation else {
                    throw CommandFailure("\(item.key) was restored or moved meanwhile")
                }
                let isLasting: Bool = placement.hold.map { $0.until == nil } ?? false
                return VolumePlacement.volume(volume, held: isLasting ? lastingHold : lapsingHold)
            }
        }
    }

    private var lastingHold: VolumePlacement.Hold { VolumePlacement.Hold(generation: generation, until: nil) }

    private func isOwnAndLapsing(_ hold: VolumePlacement.Hold?) -> Bool {
        hold?.generation == generation && hold?.until != nil
    }

    private func keepHolding() async {
        await Periodic(every: .seconds(Self.holdSeconds / 6), pausesFirst: true).run {
            for item in existing {
                try await update(item) {
                    isOwnAndLapsing($1.hold) ? VolumePlacement.volume($0, held: lapsingHold) : .none
                }
            }
        } onNewFailure: {
            printError("warning: the hold of the pods is not renewed: \($0)")
        }
    }

    /// Only `evenLasting` ends the hold of a switch that has got halfway.
    private func release(_ items: [Item], evenLasting: Bool = false) async throws {
        for item in items {
            try await update(item) { volume, placement in
                let isOwn: Bool = evenLasting ? placement.hold == lastingHold : isOwnAndLapsing(placement.hold)
                return isOwn ? VolumePlacement.volume(volume, held: nil) : .none
            }
        }
    }

    // MARK: The pods

    private func scheduledPods() async throws -> [JSON] {
        let keys: Set<String> = Set(items.map(\.key))
        return try await client.list(.pods, namespace: items.first?.claim.namespace, ListOptions()).items.filter {
            $0["spec", "nodeName"]?.string?.isEmpty == false && !ClaimSurvey.claims(of: $0).isDisjoint(with: keys)
        }
    }

    private func delete(_ pod: JSON, atOnce: Bool) async throws {
        let options: DeleteOptions = DeleteOptions(gracePeriodSeconds: atOnce ? 0 : nil, uid: pod.uid)
        do throws(StatusError) {
            try await client.delete(.pods, namespace: pod.namespace, name: pod.name, options)
        } catch {
            guard error.isNotFound || error.isConflict else { throw error }
        }
    }

    private func isOnDownNode(_ pod: JSON) async throws -> Bool {
        !ClaimSurvey.isReady(try await client.find(.nodes, name: pod["spec", "nodeName"]?.string ?? ""))
    }

    /// A pod's phase says that it has ended before its node has released its volumes.
    private static func isGone(_ pod: JSON) -> Bool {
        ClaimSurvey.hasEnded(pod) && (pod["metadata", "deletionGracePeriodSeconds"]?.int ?? 0) == 0
    }

    /// The pods that come after these find the hold.
    private func stopPods() async throws {
        let abandonsNodes: Bool = kind == .restore
        let pods: [JSON] = try await scheduledPods().filter { !Self.isGone($0) }
        try Self.requireControllers(of: pods.filter { !ClaimSurvey.hasEnded($0) }, using: Set(items.map(\.key)))
        for pod in pods { try await delete(pod, atOnce: abandonsNodes ? try await isOnDownNode(pod) : false) }
        let uids: Set<String> = Set(pods.map(\.uid))
        var left: [JSON] = pods
        _ = try await Wait(seconds: Self.stopSecondsMax).showing("the pods have stopped").until {
            left = try await scheduledPods().filter { uids.contains($0.uid) && !Self.isGone($0) }
            if abandonsNodes {
                // A node that is down reports no end, and a finalizer may keep the pod.
                for pod in left where try await isOnDownNode(pod) { left.removeAll { $0.uid == pod.uid } }
            }
            return left.isEmpty
        }
        if let pod = left.first { throw CommandFailure("no volume was changed: the pod \(pod.name) does not stop") }
    }

    // MARK: The switch

    /// Until the last volume of a restore has switched, the others have a hold without an end, so that no pod starts with
    /// data of two moments.
    private func commit() async throws {
        let last: Item? = items.count == existing.count ? existing.last : nil
        for item in existing {
            try await update(item) { volume, placement in
                guard placement.hold?.generation == generation else {
                    throw CommandFailure("\(item.key) is not switched, because its hold has ended: repeat the command")
                }
                return VolumePlacement.volume(
                    switched(volume, item), held: kind == .move || item.key == last?.key ? nil : lastingHold)
            }
        }
        for item in items where item.volume.uid.isEmpty { try await create(item) }
        try await release(existing, evenLasting: true)
    }

    private func create(_ item: Item) async throws {
        // The claim comes first. A volume that is left without it would give the data to any later claim of that name.
        if item.claim.uid.isEmpty {
            _ = try await client.create(.persistentVolumeClaims, namespace: item.claim.namespace, item.claim)
        }
        _ = try await client.create(.persistentVolumes, namespace: nil, switched(item.volume, item))
        let bound: String? = try await Wait(seconds: Self.holdSeconds).value {
            let claim: JSON = try await client.get(
                .persistentVolumeClaims, namespace: item.claim.namespace, name: item.claim.name)
            return claim["status", "phase"] == "Bound" ? claim["spec", "volumeName"]?.string : nil
        }
        guard bound == item.volume.name else {
            throw CommandFailure("\(item.key) is not bound to the restored volume: repeat the command")
        }
    }

    /// Does at once what the workers would do later, and has the former nodes keep the replaced data for a day.
    private func tidy(_ transfer: TransferClient) async throws {
        for pod in try await scheduledPods()
        where pod["spec", "nodeName"]?.string != node.name && pod.controllerReference != nil
            && pod["status", "phase"] != "Succeeded"
        { try await delete(pod, atOnce: try await isOnDownNode(pod)) }
        for item in items {
            try await transfer.send(.settle, volume: item.volume.name, request(item))
            guard let former = VolumePlacement(of: item.volume)?.node, former != node.name,
                ClaimSurvey.isReady(former.isEmpty ? .none : try await client.find(.nodes, name: former))
            else { continue }
            _ = try await TransferClient.with(client, on: former) {
                try await $0.send(.settle, volume: item.volume.name, request(item))
            }
        }
    }
}
