// The pre-bind step for a pod with ResourceClaims. The scheduler writes the allocated devices into the claims and
// reserves the claims for the pod. It then waits for drivers that must prepare their devices first.

import API
import Polling

extension Binding {
    /// The finalizer that prevents the deletion of a claim while devices are allocated to it.
    static let deleteProtectionFinalizer = "resource.kubernetes.io/delete-protection"
    /// The time limit for preparing devices; Kubernetes' default.
    private static let deviceBindingTimeout = Duration.seconds(600)
    private static let retryDelayMax = Duration.milliseconds(500)
    /// The number of attempts to write a claim that others keep changing.
    private static let attemptsMax = 5

    /// Reserves the claims for the pod. Returns nil on success, and otherwise the outcome that ends the binding.
    /// `updateCache` receives each updated claim, so that the scheduler's cache need not wait for the informer.
    func reserve(_ claims: [ClaimedDevices], _ updateCache: (DeviceClaim) -> Void) async -> Outcome? {
        // The claims with devices whose binding conditions are not true yet.
        var unpreparedClaims: [ClaimedDevices] = []
        for claim in claims {
            switch await write(claim) {
            case .written(let object):
                updateCache(DeviceClaim(object))
                if DeviceReadiness(object) != .ready { unpreparedClaims.append(claim) }
            case .refused(let problem, let isOutcomeUnknown):
                // A write without a response may have succeeded. Read the claim's real state first, so that its devices
                // are not given to other pods.
                if isOutcomeUnknown { await rereadClaim(claim, updateCache) }
                await unreserve(claims, updateCache)
                return fail(problem)
            }
        }
        guard let problem = await awaitConditions(unpreparedClaims) else { return nil }
        // Deallocate the devices too, so that the next attempt can choose other devices.
        await unreserve(claims, updateCache, deallocate: true)
        return fail(problem)
    }

    private func read(_ claim: ClaimedDevices) async throws(StatusError) -> JSON {
        try await client.get(.resourceClaims, namespace: pod.namespace, name: claim.name)
    }

    private enum WriteResult {
        /// The claim as it is now stored.
        case written(JSON)
        /// The problem, and whether the write may have succeeded despite the error.
        case refused(String, isOutcomeUnknown: Bool)
    }

    /// Reads the claim and reserves it, and retries after conflicts.
    private func write(_ claim: ClaimedDevices) async -> WriteResult {
        var attempt = 1
        while true {
            do throws(StatusError) {
                let object = try await read(claim)
                if let problem = Self.concurrentChange(object, claim) {
                    return .refused(problem, isOutcomeUnknown: false)
                }
                return .written(try await writeReservation(object, claim))
            } catch {
                attempt += 1
                if error.isConflict && attempt <= Self.attemptsMax { continue }
                return .refused("claim \(claim.key): \(error.message)", isOutcomeUnknown: error.isTransient)
            }
        }
    }

    /// Describes a change to the stored claim that invalidates the decision; nil if there was none.
    private static func concurrentChange(_ object: JSON, _ claim: ClaimedDevices) -> String? {
        if object.uid != claim.uid || object.isBeingDeleted { return "claim \(claim.key) got deleted in the meantime" }
        // `claim.allocation` has the devices that the scheduler chose. It is nil if the claim already had its devices
        // when the decision was made.
        let isAllocated = object["status", "allocation"].map { !$0.isNull } ?? false
        if claim.allocation != nil && isAllocated {
            return "claim \(claim.key) got allocated elsewhere in the meantime"
        }
        if claim.allocation == nil && !isAllocated {
            return "claim \(claim.key) got deallocated elsewhere in the meantime"
        }
        return nil
    }

    /// Adds the finalizer and the allocation if they are new, and adds the pod to the claim's `reservedFor`.
    private func writeReservation(_ object: JSON, _ claim: ClaimedDevices) async throws(StatusError) -> JSON {
        var object = object
        if var allocation = claim.allocation {
            if !object.finalizers.contains(Self.deleteProtectionFinalizer) {
                object["metadata", "finalizers"] = .array(
                    (object.finalizers + [Self.deleteProtectionFinalizer]).map(JSON.string))
                object = try await client.update(
                    .resourceClaims, namespace: pod.namespace, name: object.name, object)
            }
            allocation["allocationTimestamp"] = .string(Timestamp.seconds(now))
            object["status", "allocation"] = allocation
        }
        let consumers = object["status", "reservedFor"]?.elements ?? []
        if consumers.contains(where: { $0["uid"]?.string == pod.uid }) && claim.allocation == nil { return object }
        let consumer: JSON = ["resource": "pods", "name": .string(pod.name), "uid": .string(pod.uid)]
        object["status", "reservedFor"] = .array(consumers + [consumer])
        return try await client.updateStatus(.resourceClaims, namespace: pod.namespace, name: object.name, object)
    }

    /// Reads the claim after a write with an unknown outcome and passes it to `updateCache`. Transient errors are
    /// retried.
    private func rereadClaim(_ claim: ClaimedDevices, _ updateCache: (DeviceClaim) -> Void) async {
        var backoff = Backoff(from: .milliseconds(10), upTo: Self.retryDelayMax)
        while !Task.isCancelled {
            do throws(StatusError) { return updateCache(DeviceClaim(try await read(claim))) } catch {
                if !error.isTransient { return }
            }
            do { try await Task.sleep(for: backoff.next()) } catch { return }
        }
    }

    /// Waits until every device is ready for the pod. Returns nil on success, and otherwise the problem.
    private func awaitConditions(_ claims: [ClaimedDevices]) async -> String? {
        let deadline = ContinuousClock.now + Self.deviceBindingTimeout
        var backoff = Backoff(from: .milliseconds(20), upTo: Self.retryDelayMax)
        var pendingClaims = claims
        while let claim = pendingClaims.first {
            do throws(StatusError) {
                switch DeviceReadiness(try await read(claim)) {
                case .ready:
                    pendingClaims.removeFirst()
                    continue
                case .failed(let reason): return "device binding failed: claim=\(claim.name), \(reason)"
                case .waiting: break
                }
            } catch { if error.isNotFound { return error.message } }
            if Task.isCancelled || ContinuousClock.now > deadline {
                return "device binding timeout: claim=\(claim.name)"
            }
            do { try await Task.sleep(for: backoff.next()) } catch { return "cancelled" }
        }
        return nil
    }

    /// Removes the pod from the claims' `reservedFor`. With `deallocate`, also deallocates each claim that no other
    /// pod has reserved.
    func unreserve(
        _ claims: [ClaimedDevices], _ updateCache: (DeviceClaim) -> Void, deallocate: Bool = false
    ) async {
        for claim in claims {
            for _ in 1...Self.attemptsMax {
                do throws(StatusError) {
                    var object = try await read(claim)
                    let consumers = object["status", "reservedFor"]?.elements ?? []
                    let otherConsumers = consumers.filter { $0["uid"]?.string != pod.uid }
                    if object.uid != claim.uid || (otherConsumers.count == consumers.count && !deallocate) { break }
                    object["status", "reservedFor"] = otherConsumers.isEmpty ? nil : .array(otherConsumers)
                    if deallocate && otherConsumers.isEmpty {
                        object["status", "allocation"] = nil
                        object["status", "devices"] = nil
                    }
                    let updated = try await client.updateStatus(
                        .resourceClaims, namespace: pod.namespace, name: object.name, object)
                    updateCache(DeviceClaim(updated))
                    break
                } catch { if !error.isConflict { break } }
            }
        }
    }

    /// Records the problem as an event of the pod, and returns `.failed`.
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
        let deviceStatuses = claim["status", "devices"]?.elements ?? []
        for result in claim["status", "allocation", "devices", "results"]?.elements ?? [] {
            guard let requiredConditions = result["bindingConditions"]?.elements, !requiredConditions.isEmpty else {
                continue
            }
            let deviceStatus = deviceStatuses.first { deviceStatus in
                ["driver", "pool", "device"].allSatisfy { deviceStatus[$0] == result[$0] }
            }
            let conditions = deviceStatus?["conditions"]?.elements ?? []
            func isTrue(_ type: JSON) -> Bool {
                conditions.contains { $0["type"] == type && $0["status"] == "True" }
            }
            if let failure = result["bindingFailureConditions"]?.elements.first(where: isTrue) {
                let failedCondition = conditions.first { $0["type"] == failure }
                let reason = failedCondition?["reason"]?.string ?? ""
                let message = failedCondition?["message"]?.string ?? ""
                self = .failed("reason=\(reason), message=\(Go.quote(message))")
                return
            }
            if !requiredConditions.allSatisfy(isTrue) { self = .waiting }
        }
    }
}
