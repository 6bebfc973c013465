// Estimates the cost of a CEL expression without running it. Sizes of input data come from the schema (`maxLength`,
// `maxItems`), and sizes of computed values from the functions that produce them. The estimate decides whether a
// CustomResourceDefinition is accepted, so it must match Kubernetes' estimate.

struct CostEstimator {
    typealias Size = CELCostRange

    /// One step on the path from a variable to a value. The path is used to find the value's schema, and so its size.
    enum PathStep {
        case field(String)
        case elements, keys, values, indexes

        var name: String {
            switch self {
            case .field(let name): name
            case .elements: "@items"
            case .keys: "@keys"
            case .values: "@values"
            case .indexes: "@indices"
            }
        }
    }

    struct Path {
        /// The name of a variable or type. For a part of a computed value it is the name of the first step.
        let root: String
        var steps: [PathStep]

        /// The path of a part of the value at `path`.
        static func part(of path: Path?, _ step: PathStep) -> Path {
            guard let path else { return Path(root: step.name, steps: []) }
            return Path(root: path.root, steps: path.steps + [step])
        }
    }

    /// The sizes of the keys and values of a map, or of the indexes and elements of a list.
    struct EntrySize {
        let isList: Bool
        let key: Size
        let value: Size

        func union(_ other: EntrySize) -> EntrySize {
            EntrySize(isList: isList, key: key.union(other.key), value: value.union(other.value))
        }
    }

    /// A loop variable or accumulator of an enclosing comprehension, with what is known about its value.
    private struct Local {
        let name: String
        let path: Path?
        let size: Size?
        let entry: EntrySize?
    }

    let environment: CELEnvironment
    // The results so far, by syntax node.
    private var paths: [ObjectIdentifier: Path] = [:]
    private var sizes: [ObjectIdentifier: Size] = [:]
    private var entrySizes: [ObjectIdentifier: EntrySize] = [:]
    private var costs: [ObjectIdentifier: CELCostRange] = [:]
    private var locals: [Local] = []

    private init(_ environment: CELEnvironment) { self.environment = environment }

    static func estimate(_ expression: Expression, in environment: CELEnvironment) -> CELCostRange {
        var estimator = CostEstimator(environment)
        return estimator.cost(expression)
    }

    /// Estimates the cost of an expression. The result is cached, because a macro may reference one node twice.
    mutating func cost(_ expression: Expression) -> CELCostRange {
        if let cached = costs[ObjectIdentifier(expression)] { return cached }
        let cost = computeCost(expression)
        costs[ObjectIdentifier(expression)] = cost
        return cost
    }

    private mutating func computeCost(_ expression: Expression) -> CELCostRange {
        switch expression.kind {
        case .literal, .invalid: return CELCostRange(0)
        case .name(let name):
            paths[ObjectIdentifier(expression)] = local(name).map { $0.path } ?? Path(root: name, steps: [])
            return CELCostRange(1)
        case .select(let operand, let field, let isPresenceTest):
            // `constant` is set if the selection is the name of a type, such as `net.IP`.
            if expression.constant != nil {
                paths[ObjectIdentifier(expression)] = Path(root: field, steps: [])
                return CELCostRange(1)
            }
            let cost = cost(operand)
            // As in Kubernetes, `has(a.b)` and a selection from a `dyn` value add no cost.
            if isPresenceTest { return cost }
            recordPath(expression, from: operand, .field(field))
            switch operand.type ?? .dynamic {
            case .map, .object, .parameter: return cost + CELCostRange(1)
            default: return cost
            }
        case .call(let function, let target, let arguments): return callCost(function, target, arguments, expression)
        case .list(let elements): return listCost(elements.map(\.value), expression)
        case .map(let items): return mapCost(items, expression)
        case .structure(_, let fields):
            return fields.reduce(CELCostRange(CostFormula.structureCreationCost)) { $0 + cost($1.value) }
        case .comprehension(let comprehension): return comprehensionCost(comprehension, expression)
        }
    }

    private mutating func listCost(_ elements: [Expression], _ expression: Expression) -> CELCostRange {
        var cost = CELCostRange(CostFormula.listCreationCost)
        // Start with an inverted range, which the first `union` replaces.
        var size = Size(elements.isEmpty ? 0 : .max, 0)
        for element in elements {
            cost = cost + self.cost(element)
            size = size.union(sizeOrUnknown(element))
        }
        entrySizes[ObjectIdentifier(expression)] = EntrySize(isList: true, key: Size(1), value: size)
        return cost
    }

    private mutating func mapCost(_ items: [Expression.Entry], _ expression: Expression) -> CELCostRange {
        var cost = CELCostRange(CostFormula.mapCreationCost)
        var keys = Size(items.isEmpty ? 0 : .max, 0)
        var values = keys
        for item in items {
            cost = cost + self.cost(item.key) + self.cost(item.value)
            keys = keys.union(sizeOrUnknown(item.key))
            values = values.union(sizeOrUnknown(item.value))
        }
        entrySizes[ObjectIdentifier(expression)] = EntrySize(isList: false, key: keys, value: values)
        return cost
    }

    /// Estimates the loop that a macro such as `all` expands to: `condition` and `step` run once per element of
    /// `range`, and `initial` and `result` once in all.
    private mutating func comprehensionCost(
        _ comprehension: Expression.Comprehension, _ expression: Expression
    ) -> CELCostRange {
        var cost = self.cost(comprehension.range) + self.cost(comprehension.initial)
        locals.append(
            Local(
                name: comprehension.accumulator, path: path(comprehension.initial), size: size(comprehension.initial),
                entry: entrySize(comprehension.initial)))
        // `cel.bind` has no iterations; its variable is the accumulator.
        if case .bind = comprehension.macroKind {
            cost = cost + self.cost(comprehension.result)
            locals.removeLast()
            copySizes(from: comprehension.result, to: expression)
            return cost
        }
        let outerLocalCount = locals.count
        declareLoopVariables(comprehension)
        let iterationCost = self.cost(comprehension.condition) + self.cost(comprehension.step)
        locals.removeSubrange(outerLocalCount...)
        cost = cost + self.cost(comprehension.result)
        locals.removeLast()
        let count = sizeOrUnknown(comprehension.range)
        cost = cost + count * iterationCost
        // The initial value tells the size of the result: a scalar for `all` or `exists`, and one entry per element of
        // the range for `map` or `filter`.
        switch comprehension.initial.kind {
        case .literal: setSize(size(comprehension.initial), of: expression)
        case .list, .map:
            setSize(count, of: expression)
            if let entry = entrySize(comprehension.step) { entrySizes[ObjectIdentifier(expression)] = entry }
        default: break
        }
        return cost
    }

    /// Declares a comprehension's variables, with the paths and sizes that follow from its range.
    private mutating func declareLoopVariables(_ comprehension: Expression.Comprehension) {
        let entry = entrySize(comprehension.range)
        let path = path(comprehension.range)
        var isList = entry?.isList ?? false
        if entry == nil, case .list = comprehension.range.type ?? .dynamic { isList = true }
        let part = { (step: PathStep) in Path.part(of: path, step) }
        let value = Local(
            name: comprehension.secondVariable ?? comprehension.variable, path: part(isList ? .elements : .values),
            size: entry?.value,
            entry: nil)
        let key = Local(
            name: comprehension.variable, path: part(isList ? .indexes : .keys), size: entry?.key, entry: nil)
        if comprehension.secondVariable != nil { locals += [key, value] } else { locals.append(isList ? value : key) }
    }
}

// Sizes.
extension CostEstimator {
    private func local(_ name: String) -> Local? { locals.last { $0.name == name } }

    func path(_ expression: Expression) -> Path? {
        if case .name(let name) = expression.kind, let local = local(name) { return local.path }
        return paths[ObjectIdentifier(expression)]
    }

    mutating func recordPath(_ expression: Expression, from operand: Expression, _ step: PathStep) {
        paths[ObjectIdentifier(expression)] = Path.part(of: path(operand), step)
    }

    mutating func setSize(_ size: Size?, of expression: Expression) {
        if let size { sizes[ObjectIdentifier(expression)] = size }
    }

    mutating func setEntrySize(_ entry: EntrySize?, of expression: Expression) {
        if let entry { entrySizes[ObjectIdentifier(expression)] = entry }
    }

    mutating func copySizes(from source: Expression, to target: Expression) {
        setSize(size(source), of: target)
        setEntrySize(entrySize(source), of: target)
    }

    mutating func sizeOrUnknown(_ expression: Expression) -> Size { size(expression) ?? .unknown }

    func entrySize(_ expression: Expression) -> EntrySize? {
        if let cached = entrySizes[ObjectIdentifier(expression)] { return cached }
        if case .name(let name) = expression.kind { return local(name)?.entry }
        return nil
    }

    /// The estimated length of a string, list or map, or 1 for a scalar; nil if it is unknown.
    mutating func size(_ expression: Expression) -> Size? {
        if let cached = sizes[ObjectIdentifier(expression)] { return cached }
        switch expression.kind {
        case .literal(let value): return Size(value.sizeForCost)
        case .list(let elements): return Size(UInt64(elements.count))
        case .map(let entries): return Size(UInt64(entries.count))
        default: break
        }
        if let path = path(expression), let size = declaredSize(path) {
            setSize(size, of: expression)
            return size
        }
        if Self.isScalar(expression.type ?? .dynamic) { return Size(1) }
        if case .name(let name) = expression.kind { return local(name)?.size }
        return nil
    }

    /// The size that the schema declares for the data at a path.
    func declaredSize(_ path: Path) -> Size? {
        // CRD rules look up all sizes under one variable (`sizeRootVariable`), as Kubernetes does. An external schema
        // describes values that are not JSON data, and has no sizes.
        let root = environment.sizeRootVariable ?? path.root
        guard var schema = environment.variable(root), !schema.isExternal else { return nil }
        for step in path.steps {
            switch (step, schema.shape) {
            case (.elements, _), (.values, _):
                guard let element = schema.element, !schema.isDynamic else { return nil }
                schema = element
            case (.keys, .map): schema = .string
            // Device attributes: strings with unknown names but a known maximum size.
            case (.field, .map(let element)) where element.isDynamic && element.sizeMax > 0: schema = element
            case (.field(let name), .object(let properties)):
                guard let property = properties[name] else { return nil }
                schema = property.schema
            default: return nil
            }
        }
        // A `sizeMax` of -1, which means no limit, becomes `UInt64.max`. For dynamic data, 0 means that none is
        // declared.
        return schema.isDynamic && schema.sizeMax == 0 ? nil : Size(0, UInt64(bitPattern: schema.sizeMax))
    }

    private static func isScalar(_ type: CELType) -> Bool {
        switch type {
        case .bool, .int, .uint, .double, .duration, .timestamp: true
        default: type.unwrapped.map(isScalar) ?? false
        }
    }
}

extension CELSchema {
    var isDynamic: Bool { if case .dynamic = shape { true } else { false } }
    var isExternal: Bool { if case .external = shape { true } else { false } }
}
