// The pre-bind step for a pod with ResourceClaims. The scheduler writes the allocated devices into the claims and
// reserves the claims for the pod. It then waits for drivers that must prepare their devices first.

import API

extension Binding {
    /// The finalizer that prevents the deletion of a claim while devices are allocated to it.
    static let deviceProtection = "resource.kubernetes.io/delete-protection"
    /// The time limit for preparing devices; Kubernetes' default.
    private static let devicesWithin = Duration.seconds(600)
    private static let pauseMax = Duration.milliseconds(500)
    private static let attemptsMax = 5

    /// Reserves the claims for the pod. Returns nil on success, and otherwise the outcome that ends the binding.
    /// `learn` receives each updated claim, so that the scheduler's cache need not wait for the informer.
    func reserve(_ claims: [ClaimedDevices], _ learn: (DeviceClaim) -> Void) async -> Outcome? {
        var slow: [ClaimedDevices] = []
        for claim in claims {
            switch await write(claim) {
            case .written(let object):
                learn(DeviceClaim(object))
                if DeviceReadiness(object) != .ready { slow.append(claim) }
            case .refused(let problem, let isUnknown):
                // A write without a response may have succeeded. Read the claim's real state first, so that its devices
                // are not given to other pods.
                if isUnknown { await settle(claim, learn) }
                await unreserve(claims, learn)
                return fail(problem)
            }
        }
        guard let problem = await awaitConditions(slow) else { return nil }
        // Deallocate the devices too, so that the next attempt can choose other devices.
        await unreserve(claims, learn, takesDevices: true)
        return fail(problem)
    }

    private func read(_ claim: ClaimedDevices) async throws(StatusError) -> JSON {
        try await client.get(.resourceClaims, namespace: pod.namespace, name: claim.name)
    }

    private enum Written {
        case written(JSON)
        case refused(String, isUnknown: Bool)
    }

    private func write(_ claim: ClaimedDevices) async -> Written {
        var attempt = 1
        while true {
            do throws(StatusError) {
                let object = try await read(claim)
                if let problem = Self.problem(object, claim) { return .refused(problem, isUnknown: false) }
                return .written(try await reserve(object, claim))
            } catch {
                attempt += 1
                if error.isConflict && attempt <= Self.attemptsMax { continue }
                return .refused("claim \(claim.key): \(error.message)", isUnknown: error.isTransient)
            }
        }
    }

    private static func problem(_ object: JSON, _ claim: ClaimedDevices) -> String? {
        if object.uid != claim.uid || object.isBeingDeleted { return "claim \(claim.key) got deleted in the meantime" }
        let isAllocated = object["status", "allocation"].map { !$0.isNull } ?? false
        if claim.allocation != nil && isAllocated {
            return "claim \(claim.key) got allocated elsewhere in the meantime"
        }
        if claim.allocation == nil && !isAllocated {
            return "claim \(claim.key) got deallocated elsewhere in the meantime"
        }
        return nil
    }

    private func reserve(_ object: JSON, _ claim: ClaimedDevices) async throws(StatusError) -> JSON {
        var object = object
        if var allocation = claim.allocation {
            if !object.finalizers.contains(Self.deviceProtection) {
                object["metadata", "finalizers"] = .array(
                    (object.finalizers + [Self.deviceProtection]).map(JSON.string))
                object = try await client.update(
                    .resourceClaims, namespace: pod.namespace, name: object.name, object)
            }
            allocation["allocationTimestamp"] = .string(Timestamp.seconds(now))
            object["status", "allocation"] = allocation
        }
        let users = object["status", "reservedFor"]?.elements ?? []
        if users.contains(where: { $0["uid"]?.string == pod.uid }) && claim.allocation == nil { return object }
        let user: JSON = ["resource": "pods", "name": .string(pod.name), "uid": .string(pod.uid)]
        object["status", "reservedFor"] = .array(users + [user])
        return try await client.updateStatus(.resourceClaims, namespace: pod.namespace, name: object.name, object)
    }

    /// Reads the claim after a write with an unknown outcome and passes it to `learn`. Transient errors are retried.
    private func settle(_ claim: ClaimedDevices, _ learn: (DeviceClaim) -> Void) async {
        var pause = Duration.milliseconds(10)
        while !Task.isCancelled {
            do throws(StatusError) { return learn(DeviceClaim(try await read(claim))) } catch {
                if !error.isTransient { return }
            }
            do { try await Task.sleep(for: pause) } catch { return }
            pause = min(pause * 2, Self.pauseMax)
        }
    }

    /// Waits until every device is ready for the pod. Returns nil on success, and otherwise the problem.
    private func awaitConditions(_ claims: [ClaimedDevices]) async -> String? {
        let end = ContinuousClock.now + Self.devicesWithin
        var pause = Duration.milliseconds(20)
        var rest = claims
        while let claim = rest.first {
            do throws(StatusError) {
                switch DeviceReadiness(try await read(claim)) {
                case .ready:
                    rest.removeFirst()
                    continue
                case .failed(let why): return "device binding failed: claim=\(claim.name), \(why)"
                case .waiting: break
                }
            } catch { if error.isNotFound { return error.message } }
            if Task.isCancelled || ContinuousClock.now > end { return "device binding timeout: claim=\(claim.name)" }
            do { try await Task.sleep(for: pause) } catch { return "cancelled" }
            pause = min(pause * 2, Self.pauseMax)
        }
        return nil
    }

    /// Removes the pod from the claims' `reservedFor`. With `takesDevices`, also deallocates each claim that no other
    /// pod has reserved.
    func unreserve(
        _ claims: [ClaimedDevices], _ learn: (DeviceClaim) -> Void, takesDevices: Bool = false
    ) async {
        for claim in claims {
            for _ in 1...Self.attemptsMax {
                do throws(StatusError) {
                    var object = try await read(claim)
                    let users = object["status", "reservedFor"]?.elements ?? []
                    let others = users.filter { $0["uid"]?.string != pod.uid }
                    if object.uid != claim.uid || (others.count == users.count && !takesDevices) { break }
                    object["status", "reservedFor"] = others.isEmpty ? nil : .array(others)
                    if takesDevices && others.isEmpty {
                        object["status", "allocation"] = nil
                        object["status", "devices"] = nil
                    }
                    learn(
                        DeviceClaim(
                            try await client.updateStatus(
                                .resourceClaims, namespace: pod.namespace, name: object.name, object)))
                    break
                } catch { if !error.isConflict { break } }
            }
        }
    }

    private func fail(_ message: String) -> Outcome {
        recordEvent(
            warning: true, "FailedScheduling", "running PreBind plugin \"DynamicResources\": \(message)")
        return .failed
    }
}

/// The state of the binding conditions of a claim's devices. Drivers set these conditions when a device is prepared.
enum DeviceReadiness: Equatable {
    case ready
    case waiting
    case failed(String)

    init(_ claim: JSON) {
        self = .ready
        let states = claim["status", "devices"]?.elements ?? []
        for result in claim["status", "allocation", "devices", "results"]?.elements ?? [] {
            guard let wanted = result["bindingConditions"]?.elements, !wanted.isEmpty else { continue }
            let state = states.first { state in
                ["driver", "pool", "device"].allSatisfy { state[$0] == result[$0] }
            }
            let conditions = state?["conditions"]?.elements ?? []
            func isTrue(_ type: JSON) -> Bool {
                conditions.contains { $0["type"] == type && $0["status"] == "True" }
            }
            if let failure = result["bindingFailureConditions"]?.elements.first(where: isTrue) {
                let found = conditions.first { $0["type"] == failure }
                self = .failed(
                    "reason=\(found?["reason"]?.string ?? ""), message=\(Go.quote(found?["message"]?.string ?? ""))")
                return
            }
            if !wanted.allSatisfy(isTrue) { self = .waiting }
        }
    }
}
