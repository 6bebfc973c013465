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
    var usesCounters: Bool
}

struct DeviceSearch {
    /// Kubernetes' limit for the devices of one claim.
    static let devicesMax = 32

    private enum Outcome {
        case found
        case none
        /// Every remaining option would give a claim more devices than it may have.
        case tooMany
    }

    /// A request or subrequest, with its selectors compiled and its device count known.
    private struct Plan {
        var subRequest: DeviceSubRequest
        /// The selectors of the class, then those of the request. `place` names the selector in error messages.
        var selectors: [(place: String, selector: DeviceSelector)]
        var count: Int
        /// The devices to allocate, if the request asks for all matching devices.
        var all: [SchedulingDevice]?
    }

    private let node: SchedulingNode
    private let book: DeviceBook
    private let memo: DeviceMemo
    private let claims: [DeviceClaim]
    /// The plans, indexed by claim, request and alternative.
    private var plans: [[[Plan]]] = []
    /// All devices that are accessible from the node. `free` holds those that are not allocated exclusively.
    private var reachable: [SchedulingDevice] = []
    private var free: [SchedulingDevice] = []
    private var pools: [PoolID: DevicePool] = [:]
    private var choices: [[DeviceChoice]]
    private var groups: [[DeviceGroup]]
    /// The devices chosen so far, each with the indexes of its claims.
    private var taken: [DeviceID: [Int]] = [:]
    private var amounts: [DeviceID: [String: Quantity]] = [:]
    private var counters = CounterBook()

    /// Returns the chosen devices for each claim, or nil if the node cannot satisfy all claims.
    static func run(
        _ claims: [DeviceClaim], on node: SchedulingNode, _ book: DeviceBook, _ memo: DeviceMemo
    ) throws(DeviceProblem) -> [[DeviceChoice]]? {
        var search = DeviceSearch(claims, node, book, memo)
        let found = book.pools(for: node.name)
        try search.prepare(found)
        if case .found = try search.serve(claim: 0, request: 0) { return search.choices }
        if found.contains(where: { $0.health == .invalid }) {
            throw DeviceProblem(message: "invalid resource pools were encountered", isLocal: true)
        }
        return nil
    }

    private init(_ claims: [DeviceClaim], _ node: SchedulingNode, _ book: DeviceBook, _ memo: DeviceMemo) {
        self.claims = claims
        self.node = node
        self.book = book
        self.memo = memo
        choices = claims.map { _ in [] }
        groups = claims.map { $0.constraints.map { DeviceGroup(constraint: $0) } }
    }

    // MARK: plans

    private mutating func prepare(_ found: [DevicePool]) throws(DeviceProblem) {
        for pool in found where pool.health == .whole {
            pools[pool.id] = pool
            reachable += pool.devices(from: node)
        }
        free = reachable.filter { !book.isTaken($0.id) }
        for claim in claims {
            var requests: [[Plan]] = []
            for request in claim.requests {
                var alternatives: [Plan] = []
                for subRequest in request.alternatives {
                    alternatives.append(try plan(subRequest, of: claim, found))
                }
                requests.append(alternatives)
            }
            plans.append(requests)
            let least = requests.reduce(0) { $0 + ($1.map(\.count).min() ?? 0) }
            if least > Self.devicesMax {
                throw DeviceProblem(
                    message: "claim \(claim.key): number of requested devices \(least) exceeds the claim limit of "
                        + "\(Self.devicesMax)")
            }
        }
    }

    private func plan(
        _ subRequest: DeviceSubRequest, of claim: DeviceClaim, _ found: [DevicePool]
    ) throws(DeviceProblem) -> Plan {
        guard let deviceClass = book.classes[subRequest.className] else {
            throw DeviceProblem(
                message:
                    "claim \(claim.key), request \(subRequest.name): "
                    + "device class \(subRequest.className) does not exist"
            )
        }
        let selectors =
            try compile(deviceClass.selectors, of: "class \(subRequest.className)")
            + compile(subRequest.selectors, of: "claim \(claim.key)")
        var plan = Plan(subRequest: subRequest, selectors: selectors, count: subRequest.count ?? 0)
        guard subRequest.count == nil else { return plan }
        if let pool = found.first(where: { $0.health != .whole }) {
            let why = pool.health == .invalid ? "invalid" : "being updated"
            throw DeviceProblem(
                message: "claim \(claim.key), request \(subRequest.name): asks for all devices, but resource pool "
                    + "\(pool.id.text) is currently \(why)")
        }
        var all: [SchedulingDevice] = []
        for device in reachable {
            guard try matches(device, plan), taken(of: device, subRequest) != nil else { continue }
            all.append(device)
        }
        plan.all = all
        plan.count = all.count
        return plan
    }

    private func compile(
        _ texts: [String], of owner: String
    ) throws(DeviceProblem) -> [(place: String, selector: DeviceSelector)] {
        var all: [(place: String, selector: DeviceSelector)] = []
        for (i, text) in texts.enumerated() {
            let place = "\(owner): selector #\(i)"
            do throws(CELDeviceSelector.Flaw) { all.append((place, try book.selectors.selector(text))) } catch {
                throw DeviceProblem(message: "\(place): CEL compile error: \(error.message)")
            }
        }
        return all
    }

    private func matches(_ device: SchedulingDevice, _ plan: Plan) throws(DeviceProblem) -> Bool {
        var steps = 1
        for (place, selector) in plan.selectors {
            do throws(CELFailure) {
                let answer = try device.answers.ask(selector, about: try device.selected.get())
                steps += Int(clamping: answer.cost / DeviceMemo.stepCost)
                if answer.isMatch { continue }
            } catch { throw DeviceProblem(message: "\(place): CEL runtime error: \(error.message)") }
            try memo.spend(steps, on: node.name)
            return false
        }
        try memo.spend(steps, on: node.name)
        return true
    }
}

// The search.
extension DeviceSearch {
    /// Chooses devices for this request and all later requests and claims, trying the alternatives in order.
    private mutating func serve(claim: Int, request: Int) throws(DeviceProblem) -> Outcome {
        guard claim < claims.count else { return .found }
        guard request < plans[claim].count else {
            let outcome = try serve(claim: claim + 1, request: 0)
            // The size limit applies to each claim separately. Report an ordinary failure, so that the search goes on
            // with other devices for this claim.
            if case .tooMany = outcome { return .none }
            return outcome
        }
        var isTooMany = true
        for plan in plans[claim][request] {
            switch try choose(plan, claim, request, already: 0, from: 0) {
            case .found: return .found
            case .none: isTooMany = false
            case .tooMany: continue
            }
        }
        return isTooMany ? .tooMany : .none
    }

    /// Chooses the remaining devices of a request, starting at candidate `from`, and then serves the following
    /// requests.
    private mutating func choose(
        _ plan: Plan, _ claim: Int, _ request: Int, already: Int, from: Int
    ) throws(DeviceProblem) -> Outcome {
        if plan.all?.isEmpty == true { return .none }
        if already >= plan.count { return try serve(claim: claim, request: request + 1) }
        if choices[claim].count + plan.count - already > Self.devicesMax { return .tooMany }
        if let all = plan.all {
            // Count a step here too, because backtracking reaches this point once for every solution of the preceding
            // requests.
            try memo.spend(1, on: node.name)
            guard take(all[already], plan, claim) else { return .none }
            let outcome = try choose(plan, claim, request, already: already + 1, from: 0)
            if case .found = outcome { return .found }
            giveBack(claim)
            return outcome
        }
        let candidates = plan.subRequest.isAdmin ? reachable : free
        for i in candidates.indices.dropFirst(from) {
            guard isFree(candidates[i], plan.subRequest, claim), try matches(candidates[i], plan),
                take(candidates[i], plan, claim)
            else { continue }
            let outcome = try choose(plan, claim, request, already: already + 1, from: i + 1)
            if case .found = outcome { return .found }
            giveBack(claim)
            if case .tooMany = outcome { return .tooMany }
        }
        return .none
    }

    private func isFree(_ device: SchedulingDevice, _ subRequest: DeviceSubRequest, _ claim: Int) -> Bool {
        let others = taken[device.id] ?? []
        if subRequest.isAdmin { return device.isShared || !others.contains(claim) }
        return !book.isTaken(device.id) && others.isEmpty
    }

    /// Returns the capacity that the request would consume on the device, or nil if the device cannot provide it.
    private func taken(of device: SchedulingDevice, _ subRequest: DeviceSubRequest) -> [String: Quantity]? {
        guard subRequest.amounts.keys.allSatisfy({ device.capacity[$0] != nil }) else { return nil }
        var all: [String: Quantity] = [:]
        for (name, capacity) in device.capacity {
            guard let amount = capacity.taken(by: subRequest.amounts[name]) else { return nil }
            let used = (book.amounts(device.id)[name] ?? .zero) + (amounts[device.id]?[name] ?? .zero)
            guard used + amount <= capacity.value else { return nil }
            all[name] = amount
        }
        return all
    }

    /// Chooses the device if it is free and passes the checks of capacity, taints, constraints and counters. Returns
    /// whether the device was chosen.
    private mutating func take(_ device: SchedulingDevice, _ plan: Plan, _ claim: Int) -> Bool {
        guard isFree(device, plan.subRequest, claim), let parts = taken(of: device, plan.subRequest),
            device.taints.allSatisfy({ taint in plan.subRequest.tolerated.contains { $0.tolerates(taint) } })
        else { return false }
        let name = plan.subRequest.name
        guard groups[claim].allSatisfy({ $0.accepts(device, name) }) else { return false }
        let isInUse = device.isShared && (book.isShared(device.id) || amounts[device.id] != nil)
        let usesCounters = !device.uses.isEmpty && !isInUse
        if usesCounters {
            guard let pool = pools[device.id.poolID], counters.take(device, of: pool, book) else { return false }
        }
        for i in groups[claim].indices { groups[claim][i].add(device, name) }
        if device.isShared {
            var sum = amounts[device.id] ?? [:]
            for (name, amount) in parts { sum[name] = (sum[name] ?? .zero) + amount }
            amounts[device.id] = sum
        } else {
            taken[device.id, default: []].append(claim)
        }
        choices[claim].append(
            DeviceChoice(
                device: device, subRequest: plan.subRequest, amounts: device.isShared ? parts : [:],
                usesCounters: usesCounters))
        return true
    }

    /// Undoes the last choice for a claim.
    private mutating func giveBack(_ claim: Int) {
        guard let choice = choices[claim].popLast() else { return }
        let device = choice.device
        for i in groups[claim].indices { groups[claim][i].remove(device, choice.subRequest.name) }
        if choice.usesCounters { counters.giveBack(device) }
        guard device.isShared else {
            taken[device.id]?.removeLast()
            return
        }
        var rest = amounts[device.id] ?? [:]
        for (name, amount) in choice.amounts { rest[name] = (rest[name] ?? .zero) - amount }
        amounts[device.id] = rest.values.allSatisfy(\.isZero) ? nil : rest
    }
}
