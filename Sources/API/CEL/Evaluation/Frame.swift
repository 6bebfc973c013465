// The state of one CEL evaluation: variables, the cost and steps so far, and caches of compiled patterns and object
// indexes. It never outlives the evaluation.
import API

struct Frame {
    /// The state of one variable.
    enum Slot {
        case value(CELValue)
        /// Reading the variable fails: its data is invalid, or computing a `cel.bind` variable failed.
        case failure(CELFailure)
        /// The caller supplied no binding for the variable with this name.
        case missing(String)
        /// A `cel.bind` variable whose value is computed when it is first read.
        case pending
    }

    /// The global and local variables, at the indexes that `Planner` assigned to them.
    var slots: [Slot]
    /// The cost so far by Kubernetes' cost model, which must not exceed `costMax`.
    private(set) var cost: UInt64 = 0
    let costMax: UInt64
    /// The cost of the policy variables (`spec.variables` of an admission policy) that this evaluation computed. Each
    /// variable has its own limit.
    var variablesCost: UInt64 = 0
    /// A second limit, independent of the cost: the elementary steps of work such as comparing large values.
    var budget: StepBudget
    /// How deeply this evaluation is nested in evaluations of policy variables.
    let depth: Int
    private var patterns: [String: Pattern] = [:]
    /// The indexes of large JSON objects; see `member(_:of:)`.
    private var indexes: [UnsafeRawPointer: ObjectIndex] = [:]

    /// An object with more members than this is indexed when it is first searched.
    private static let unindexedMembersMax = 16

    private struct ObjectIndex {
        /// The index is found by the address of the object's storage. Holding the object keeps that address from being
        /// reused.
        let object: JSONObject
        let positions: [String: Int]
    }

    init(slots: [Slot], costMax: UInt64, depth: Int = 0) {
        self.slots = slots
        self.depth = depth
        self.costMax = costMax
        budget = StepBudget(remaining: CELLimits.stepsMax)
    }

    /// Adds to the cost, and throws if it exceeds the limit.
    @inline(__always) mutating func addCost(_ amount: UInt64) throws(CELFailure) {
        cost = cost.addingReportingOverflow(amount).overflow ? .max : cost &+ amount
        if cost > costMax { throw .costExceeded }
    }

    func read(_ slot: Int) throws(CELFailure) -> CELValue {
        switch slots[slot] {
        case .value(let value): return value
        case .failure(let failure): throw failure
        case .missing(let name): throw CELFailure("no such attribute(s): \(name)")
        case .pending: throw CELFailure("a variable was read before it was assigned")
        }
    }

    /// Reads a `cel.bind` variable. At the first read it runs `compute`, the compiled expression of the variable.
    mutating func read(_ slot: Int, orCompute compute: Evaluator) throws -> CELValue {
        if case .pending = slots[slot] {
            do {
                slots[slot] = .value(try compute(&self))
            } catch {
                slots[slot] = .failure(CELFailure(error))
            }
        }
        return try read(slot)
    }

    /// Compiles a regular expression, or returns it from this evaluation's cache.
    mutating func pattern(_ text: String) throws(CELFailure) -> Pattern {
        if let cached = patterns[text] { return cached }
        let compiled = try Pattern(text)
        patterns[text] = compiled
        return compiled
    }

    /// Looks up a member of an object. Large objects are indexed, so that each lookup takes constant time.
    mutating func member(_ name: String, of object: JSONObject) -> JSON? {
        if object.count <= Self.unindexedMembersMax { return object[name] }
        let address = object.members.withUnsafeBytes { $0.baseAddress }
        guard let address else { return nil }
        if let index = indexes[address] { return index.positions[name].map { object.members[$0].value } }
        let positions = Dictionary(
            object.members.enumerated().map { ($1.key, $0) }, uniquingKeysWith: { first, _ in first })
        indexes[address] = ObjectIndex(object: object, positions: positions)
        return positions[name].map { object.members[$0].value }
    }
}
