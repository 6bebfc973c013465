// Finds devices for a pod's claims on one node, by backtracking search. The first solution wins, so the order of pools,
// slices and devices is the order of preference. It tries combinations, not permutations.

import API
import CEL

/// A device that the search has chosen for a request.
struct DeviceChoice: Sendable {
    var device: SchedulingDevice
    var subRequest: DeviceSubRequest
    var className: String { subRequest.className }
    /// The claim's part of the capacity of a shared device.
    var amounts: [String: Quantity]
    /// Whether this choice consumed the pool's shared counters, which backtracking must then restore.
    var usesCounters: Bool
}

struct DeviceSearch {
    /// Kubernetes' limit for the devices of one claim.
    static let devicesMax = 32

    private enum Outcome {
        case found
        /// No combination of the remaining devices satisfies the requests.
        case none
        /// Every remaining option would give a claim more devices than it may have.
        case tooMany
    }

    /// A request or subrequest, with its selectors compiled and its device count known.
    private struct Plan {
        var subRequest: DeviceSubRequest
        /// The selectors of the class, then those of the request. `origin` names the selector in error messages.
        var selectors: [(origin: String, selector: DeviceSelector)]
        var count: Int
        /// The devices to allocate, if the request asks for all matching devices.
        var all: [SchedulingDevice]?
    }

    private let node: SchedulingNode
    /// The cluster's classes and pools, and the devices that were allocated before this search.
    private let inventory: DeviceInventory
    /// The step budget, which the searches on all nodes share. `spend` throws when this node's part is used up.
    private let context: DeviceSearchContext
    private let claims: [DeviceClaim]
    /// The plans, indexed by claim, request and alternative.
    private var plans: [[[Plan]]] = []
    /// All devices that are accessible from the node. `free` holds those that are not allocated exclusively.
    private var reachable: [SchedulingDevice] = []
    private var free: [SchedulingDevice] = []
    private var pools: [PoolID: DevicePool] = [:]
    /// The devices chosen so far, by claim index.
    private var choices: [[DeviceChoice]]
    /// The state of each claim's constraints, by claim index.
    private var constraintStates: [[DeviceConstraintState]]
    /// The devices chosen so far that cannot be shared, each with the indexes of its claims. Only admin access gives a
    /// device more than one.
    private var claimsByChosenDevice: [DeviceID: [Int]] = [:]
    /// The capacity of shared devices that the choices so far consume.
    private var consumedByDevice: [DeviceID: [String: Quantity]] = [:]
    private var counters = RemainingCounters()

    /// Returns the chosen devices for each claim, or nil if the node cannot satisfy all claims.
    static func run(
        _ claims: [DeviceClaim], on node: SchedulingNode, _ inventory: DeviceInventory, _ context: DeviceSearchContext
    ) throws(DeviceSearchError) -> [[DeviceChoice]]? {
        var search = DeviceSearch(claims, node, inventory, context)
        let nodePools = inventory.pools(for: node.name)
        try search.prepare(nodePools)
        if case .found = try search.allocate(claim: 0, request: 0) { return search.choices }
        if nodePools.contains(where: { $0.health == .invalid }) {
            throw DeviceSearchError(message: "invalid resource pools were encountered", isNodeSpecific: true)
        }
        return nil
    }

    private init(
        _ claims: [DeviceClaim], _ node: SchedulingNode, _ inventory: DeviceInventory, _ context: DeviceSearchContext
    ) {
        self.claims = claims
        self.node = node
        self.inventory = inventory
        self.context = context
        choices = claims.map { _ in [] }
        constraintStates = claims.map { $0.constraints.map { DeviceConstraintState(constraint: $0) } }
    }

    // MARK: plans

    /// Collects the node's devices and builds `plans`. Throws if a claim needs more than `devicesMax` devices.
    private mutating func prepare(_ nodePools: [DevicePool]) throws(DeviceSearchError) {
        for pool in nodePools where pool.health == .healthy {
            pools[pool.id] = pool
            reachable += pool.devices(from: node)
        }
        free = reachable.filter { !inventory.isAllocatedExclusively($0.id) }
        for claim in claims {
            var requests: [[Plan]] = []
            for request in claim.requests {
                var alternatives: [Plan] = []
                for subRequest in request.alternatives {
                    alternatives.append(try plan(subRequest, of: claim, nodePools))
                }
                requests.append(alternatives)
            }
            plans.append(requests)
            let minimumDevices = requests.reduce(0) { $0 + ($1.map(\.count).min() ?? 0) }
            if minimumDevices > Self.devicesMax {
                throw DeviceSearchError(
                    message: "claim \(claim.key): number of requested devices \(minimumDevices) exceeds "
                        + "the claim limit of \(Self.devicesMax)")
            }
        }
    }

    private func plan(
        _ subRequest: DeviceSubRequest, of claim: DeviceClaim, _ nodePools: [DevicePool]
    ) throws(DeviceSearchError) -> Plan {
        guard let deviceClass = inventory.classes[subRequest.className] else {
            throw DeviceSearchError(
                message:
                    "claim \(claim.key), request \(subRequest.name): "
                    + "device class \(subRequest.className) does not exist"
            )
        }
        let selectors =
            try compile(deviceClass.selectors, of: "class \(subRequest.className)")
            + compile(subRequest.selectors, of: "claim \(claim.key)")
        var plan = Plan(subRequest: subRequest, selectors: selectors, count: subRequest.count ?? 0)
        // A nil count means `allocationMode: All`. The rest of this function lists the devices for that mode.
        guard subRequest.count == nil else { return plan }
        if let pool = nodePools.first(where: { $0.health != .healthy }) {
            let poolState = pool.health == .invalid ? "invalid" : "being updated"
            throw DeviceSearchError(
                message: "claim \(claim.key), request \(subRequest.name): asks for all devices, but resource pool "
                    + "\(pool.id.text) is currently \(poolState)")
        }
        var all: [SchedulingDevice] = []
        for device in reachable {
            guard try matches(device, plan), capacityToConsume(of: device, subRequest) != nil else { continue }
            all.append(device)
        }
        plan.all = all
        plan.count = all.count
        return plan
    }

    /// Compiles CEL selectors. `owner` names their class or claim in error messages.
    private func compile(
        _ expressions: [String], of owner: String
    ) throws(DeviceSearchError) -> [(origin: String, selector: DeviceSelector)] {
        var all: [(origin: String, selector: DeviceSelector)] = []
        for (i, text) in expressions.enumerated() {
            let origin = "\(owner): selector #\(i)"
            do throws(CELDeviceSelector.CompileError) {
                all.append((origin, try inventory.selectors.selector(text)))
            } catch {
                throw DeviceSearchError(message: "\(origin): CEL compile error: \(error.message)")
            }
        }
        return all
    }

    /// Whether the device matches all of the plan's selectors. The evaluation counts against the step budget.
    private func matches(_ device: SchedulingDevice, _ plan: Plan) throws(DeviceSearchError) -> Bool {
        var steps = 1
        for (origin, selector) in plan.selectors {
            do throws(CELFailure) {
                let answer = try device.selectorResults.evaluate(selector, on: try device.celDevice.get())
                steps += Int(clamping: answer.cost / DeviceSearchContext.stepCost)
                if answer.isMatch { continue }
            } catch { throw DeviceSearchError(message: "\(origin): CEL runtime error: \(error.message)") }
            try context.spend(steps, on: node.name)
            return false
        }
        try context.spend(steps, on: node.name)
        return true
    }
}

// The search.
extension DeviceSearch {
    /// Chooses devices for this request and all later requests and claims, trying the alternatives in order.
    private mutating func allocate(claim: Int, request: Int) throws(DeviceSearchError) -> Outcome {
        guard claim < claims.count else { return .found }
        guard request < plans[claim].count else {
            let outcome = try allocate(claim: claim + 1, request: 0)
            // The size limit applies to each claim separately. Report an ordinary failure, so that the search goes on
            // with other devices for this claim.
            if case .tooMany = outcome { return .none }
            return outcome
        }
        var isTooMany = true
        for plan in plans[claim][request] {
            switch try choose(plan, claim, request, chosenCount: 0, from: 0) {
            case .found: return .found
            case .none: isTooMany = false
            case .tooMany: continue
            }
        }
        return isTooMany ? .tooMany : .none
    }

    /// Chooses the remaining devices of a request, starting at candidate `from`, and then continues with the following
    /// requests. `claim` and `request` are indexes; `chosenCount` is the number of devices that the request has so far.
    private mutating func choose(
        _ plan: Plan, _ claim: Int, _ request: Int, chosenCount: Int, from: Int
    ) throws(DeviceSearchError) -> Outcome {
        // A request for all devices needs at least one.
        if plan.all?.isEmpty == true { return .none }
        if chosenCount >= plan.count { return try allocate(claim: claim, request: request + 1) }
        let stillNeeded = plan.count - chosenCount
        if choices[claim].count + stillNeeded > Self.devicesMax { return .tooMany }
        if let all = plan.all {
            // Count a step here too, because backtracking reaches this point once for every solution of the preceding
            // requests.
            try context.spend(1, on: node.name)
            guard tryChoose(all[chosenCount], plan, claim) else { return .none }
            let outcome = try choose(plan, claim, request, chosenCount: chosenCount + 1, from: 0)
            if case .found = outcome { return .found }
            release(claim)
            return outcome
        }
        let candidates = plan.subRequest.isAdminAccess ? reachable : free
        for i in candidates.indices.dropFirst(from) {
            guard isFree(candidates[i], plan.subRequest, claim), try matches(candidates[i], plan),
                tryChoose(candidates[i], plan, claim)
            else { continue }
            let outcome = try choose(plan, claim, request, chosenCount: chosenCount + 1, from: i + 1)
            if case .found = outcome { return .found }
            release(claim)
            if case .tooMany = outcome { return .tooMany }
        }
        return .none
    }

    /// Whether the request may use the device. Admin access may also use devices that other claims have.
    private func isFree(_ device: SchedulingDevice, _ subRequest: DeviceSubRequest, _ claim: Int) -> Bool {
        let claimIndexes = claimsByChosenDevice[device.id] ?? []
        if subRequest.isAdminAccess { return device.isShared || !claimIndexes.contains(claim) }
        return !inventory.isAllocatedExclusively(device.id) && claimIndexes.isEmpty
    }

    /// Returns the capacity that the request would consume on the device, or nil if the device cannot provide it.
    private func capacityToConsume(of device: SchedulingDevice, _ subRequest: DeviceSubRequest) -> [String: Quantity]? {
        guard subRequest.amounts.keys.allSatisfy({ device.capacity[$0] != nil }) else { return nil }
        var consumed: [String: Quantity] = [:]
        for (name, capacity) in device.capacity {
            guard let amount = capacity.consumedAmount(by: subRequest.amounts[name]) else { return nil }
            let used =
                (inventory.consumedCapacity(of: device.id)[name] ?? .zero)
                + (consumedByDevice[device.id]?[name] ?? .zero)
            guard used + amount <= capacity.value else { return nil }
            consumed[name] = amount
        }
        return consumed
    }

    /// Chooses the device if it is free and passes the checks of capacity, taints, constraints and counters. Returns
    /// whether the device was chosen.
    private mutating func tryChoose(_ device: SchedulingDevice, _ plan: Plan, _ claim: Int) -> Bool {
        guard isFree(device, plan.subRequest, claim), let consumed = capacityToConsume(of: device, plan.subRequest),
            device.taints.allSatisfy({ taint in plan.subRequest.parsedTolerations.contains { $0.tolerates(taint) } })
        else { return false }
        let name = plan.subRequest.name
        guard constraintStates[claim].allSatisfy({ $0.accepts(device, name) }) else { return false }
        // A shared device consumes its counters only once, for its first user.
        let isInUse = device.isShared && (inventory.isShared(device.id) || consumedByDevice[device.id] != nil)
        let usesCounters = !device.consumedCounters.isEmpty && !isInUse
        if usesCounters {
            guard let pool = pools[device.id.poolID], counters.consume(device, of: pool, inventory) else {
                return false
            }
        }
        for i in constraintStates[claim].indices { constraintStates[claim][i].add(device, name) }
        if device.isShared {
            var sum = consumedByDevice[device.id] ?? [:]
            for (name, amount) in consumed { sum[name] = (sum[name] ?? .zero) + amount }
            consumedByDevice[device.id] = sum
        } else {
            claimsByChosenDevice[device.id, default: []].append(claim)
        }
        choices[claim].append(
            DeviceChoice(
                device: device, subRequest: plan.subRequest, amounts: device.isShared ? consumed : [:],
                usesCounters: usesCounters))
        return true
    }

    /// Undoes the last choice for a claim.
    private mutating func release(_ claim: Int) {
        guard let choice = choices[claim].popLast() else { return }
        let device = choice.device
        for i in constraintStates[claim].indices { constraintStates[claim][i].remove(device, choice.subRequest.name) }
        if choice.usesCounters { counters.release(device) }
        guard device.isShared else {
            claimsByChosenDevice[device.id]?.removeLast()
            return
        }
        var remaining = consumedByDevice[device.id] ?? [:]
        for (name, amount) in choice.amounts { remaining[name] = (remaining[name] ?? .zero) - amount }
        consumedByDevice[device.id] = remaining.values.allSatisfy(\.isZero) ? nil : remaining
    }
}
