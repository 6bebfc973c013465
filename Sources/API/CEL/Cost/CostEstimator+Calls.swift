// Estimates the cost of CEL function calls before the argument values are known. `CostFormula` computes the actual
// cost.
//
// `expression` is always the call, and `target` its receiver: `a` in `a.f(b)`. `arguments` excludes the receiver, and
// `operands` includes it. A `Size` is the range of a value's length; an entry size is that of the keys and values
// inside a list or map. The formulas are Kubernetes', including their irregularities.

extension CostEstimator {
    /// The estimated cost of a call, and the size of its result if that is known.
    struct CallCost {
        var cost: CELCostRange
        var size: Size?
    }

    /// Estimates a call with its operands, over all overloads that fit it, and records the size of its result.
    mutating func callCost(
        _ function: String, _ target: Expression?, _ arguments: [Expression], _ expression: Expression
    ) -> CELCostRange {
        if function == "dyn" {
            let cost = cost(arguments[0]) + CELCostRange(1)
            copySizes(from: arguments[0], to: expression)
            return cost
        }
        let argumentCosts = arguments.map { cost($0) }
        var total = CELCostRange(0)
        if let target { total = cost(target) }
        if function == Operator.optionalSelect {
            return total + CELCostRange(1) + argumentCosts.reduce(CELCostRange(0), +)
        }
        // Start with an inverted range, which the first `union` replaces.
        var range = CELCostRange(.max, 0)
        var size: Size?
        for overload in expression.overloads {
            let estimate = cost(of: overload, target, arguments, argumentCosts, expression)
            range = range.union(estimate.cost)
            if let other = estimate.size { size = size?.union(other) ?? other }
            switch overload.id {
            // The size of `a[b]` is the entry size of `a`, or else is found in the schema through the recorded path.
            case "index_list":
                size = entrySize(arguments[0])?.value
                recordPath(expression, from: arguments[0], .elements)
            case "index_map":
                size = entrySize(arguments[0])?.value
                recordPath(expression, from: arguments[0], .values)
            default: break
            }
            if size == nil { size = self.size(expression) }
        }
        setSize(size, of: expression)
        return total + range
    }

    /// Estimates one overload. The result includes `costs`, the costs of the arguments, but not that of the receiver.
    private mutating func cost(
        of overload: Overload, _ target: Expression?, _ arguments: [Expression], _ costs: [CELCostRange],
        _ expression: Expression
    ) -> CallCost {
        switch overload.function {
        case Operator.and, Operator.or:
            // At best, only the left side is evaluated.
            return CallCost(cost: CELCostRange(costs[0].min, (costs[0] + costs[1]).max))
        case Operator.conditional:
            let size = sizeOrUnknown(arguments[1]).union(sizeOrUnknown(arguments[2]))
            if let whenTrue = entrySize(arguments[1]), let whenFalse = entrySize(arguments[2]) {
                setEntrySize(whenTrue.union(whenFalse), of: expression)
            }
            return CallCost(cost: costs[0] + costs[1].union(costs[2]), size: size)
        default: break
        }
        var estimate = formulaCost(overload.costFormula, overload, target, arguments, expression)
        estimate.cost = costs.reduce(estimate.cost, +)
        return estimate
    }

    /// Estimates the cost of the call itself, without its arguments, by its cost formula (`CostFormula`).
    private mutating func formulaCost(
        _ costFormula: CostFormula, _ overload: Overload, _ target: Expression?, _ arguments: [Expression],
        _ expression: Expression
    ) -> CallCost {
        let operands = (target.map { [$0] } ?? []) + arguments
        let perCharacter = CostFormula.stringCostFactor
        switch costFormula {
        case .unit:
            if overload.function == Operator.equals || overload.function == Operator.notEquals {
                return equalityCost(arguments)
            }
            return CallCost(cost: CELCostRange(1))
        case .accessCheck: return CallCost(cost: CELCostRange(CostFormula.accessCheckCost))
        case .selector:
            let size = sizeOrUnknown(arguments[0])
            let requirementsCost =
                (size * CostFormula.selectorRequirementsPerCharacter) * CostFormula.selectorRequirementCost
            return CallCost(cost: CELCostRange(CostFormula.listCreationCost) + size * perCharacter + requirementsCost)
        case .traversal: return CallCost(cost: traversalCost(operands[0]))
        case .stringScan(let passes, let keepsSize):
            let size = sizeOrUnknown(operands[0])
            return CallCost(cost: size * (passes * perCharacter), size: keepsSize ? size : nil)
        case .split: return splitCost(operands[0], arguments)
        case .replace: return replaceCost(operands[0], arguments)
        case .join: return joinCost(operands[0], arguments)
        case .search:
            return CallCost(cost: regexCost(operands[0], operands[1]), size: Size(0, sizeOrUnknown(operands[0]).max))
        case .matches:
            // Upstream estimates only `text.matches(pattern)`. The form `matches(text, pattern)` counts as 1.
            return CallCost(cost: target == nil ? CELCostRange(1) : regexCost(operands[0], operands[1]))
        // Kubernetes assumes a regular expression of 128 characters for every format.
        case .validation:
            return CallCost(cost: (sizeOrUnknown(arguments[0]) * perCharacter) * (128 * CostFormula.regexCostFactor))
        case .containsAddress(let isString), .containsNetwork(let isString):
            return CallCost(cost: cidrContainsCost(costFormula, isString ? arguments[0] : nil))
        default: return overloadSpecificCost(costFormula, target, arguments, expression)
        }
    }

    /// Continues `formulaCost` with the formulas of operators, conversions and the remaining string functions.
    private mutating func overloadSpecificCost(
        _ costFormula: CostFormula, _ target: Expression?, _ arguments: [Expression], _ expression: Expression
    ) -> CallCost {
        let perCharacter = CostFormula.stringCostFactor
        let firstSize = sizeOrUnknown(arguments.first ?? target ?? expression)
        switch costFormula {
        case .prefixOrSuffix: return CallCost(cost: firstSize * perCharacter)
        // A character has 1 to 4 bytes.
        case .stringToBytes:
            return CallCost(cost: firstSize * perCharacter, size: Size(firstSize.min, firstSize.max &* 4))
        case .bytesToString:
            return CallCost(cost: firstSize * perCharacter, size: Size(firstSize.min / 4, firstSize.max))
        // Two quotes are added, and at worst every character is escaped.
        case .quote:
            return CallCost(cost: firstSize * perCharacter, size: Size(firstSize.min &+ 2, firstSize.max &* 2 &+ 2))
        case .format: return CallCost(cost: sizeOrUnknown(target ?? expression) * perCharacter)
        case .contains:
            return CallCost(cost: (sizeOrUnknown(target ?? expression) * perCharacter) * (firstSize * perCharacter))
        // `item in list` costs one unit per element.
        case .membership: return CallCost(cost: sizeOrUnknown(arguments[1]) * 1)
        case .stringComparison: return comparisonCost(arguments)
        case .stringConcatenation, .listConcatenation:
            let size = firstSize + sizeOrUnknown(arguments[1])
            if let left = entrySize(arguments[0]), let right = entrySize(arguments[1]) {
                setEntrySize(left.union(right), of: expression)
            }
            return CallCost(cost: costFormula == .listConcatenation ? CELCostRange(1) : size * perCharacter, size: size)
        default: return listFunctionCost(costFormula, target, arguments)
        }
    }

    /// Continues `overloadSpecificCost` with the formulas of list and set functions.
    private mutating func listFunctionCost(
        _ costFormula: CostFormula, _ target: Expression?, _ arguments: [Expression]
    ) -> CallCost {
        let newListCost = { (size: Size, factor: Double) in
            CallCost(cost: size * factor + CELCostRange(CostFormula.listCallCost), size: size)
        }
        let receiver = target.map { sizeOrUnknown($0) } ?? .unknown
        switch costFormula {
        case .newList:
            // Without a receiver this is `lists.range(n)`, without arguments `reverse()`, and otherwise `slice(a, b)`.
            guard target != nil else { return newListCost(Size(literalCount(arguments[0]) ?? .max), 1) }
            if arguments.isEmpty { return newListCost(receiver, 1) }
            let (start, end) = (literalCount(arguments[0]) ?? 0, literalCount(arguments[1]) ?? receiver.max)
            return newListCost(Size(end &- start), 1)
        case .flatten:
            let depth = arguments.isEmpty ? 1 : literalCount(arguments[0]) ?? .max
            return newListCost(receiver, Double(depth))
        case .distinct: return newListCost(receiver * receiver, 2)
        case .sort:
            return newListCost(
                receiver * receiver, 2 + (isListOfStringsOrBytes(target?.type) ? CostFormula.stringCostFactor : 0))
        case .sortByKeys:
            let keys = sizeOrUnknown(arguments[0])
            return newListCost(
                keys * keys, 2 + (isListOfStringsOrBytes(arguments[0].type) ? CostFormula.stringCostFactor : 0))
        case .setOperation(let passes):
            return CallCost(
                cost: (sizeOrUnknown(arguments[0]) * sizeOrUnknown(arguments[1])) * passes + CELCostRange(1))
        default: return CallCost(cost: CELCostRange(1))
        }
    }

    private func isListOfStringsOrBytes(_ type: CELType?) -> Bool { type == .list(.string) || type == .list(.bytes) }

    /// The value of an integer literal, or 0 if it is negative; nil for any other expression.
    private func literalCount(_ expression: Expression) -> UInt64? {
        guard case .literal(.int(let value)) = expression.kind else { return nil }
        return UInt64(max(0, value))
    }

    private mutating func comparisonCost(_ arguments: [Expression]) -> CallCost {
        let sizeMax = min(sizeOrUnknown(arguments[0]).max, sizeOrUnknown(arguments[1]).max)
        return CallCost(cost: CELCostRange(sizeMax > 0 ? 1 : 0, sizeMax) * CostFormula.stringCostFactor)
    }

    private mutating func equalityCost(_ arguments: [Expression]) -> CallCost {
        guard let type = arguments[0].type, type == arguments[1].type else { return comparisonCost(arguments) }
        switch type {
        case .opaque("net.IP", _), .opaque("net.CIDR", _): return CallCost(cost: CELCostRange(1))
        // Kubernetes assumes that the name of a format has at most 64 characters.
        case .object("kubernetes.NamedFormat"):
            return CallCost(cost: CELCostRange(1, 64) * CostFormula.stringCostFactor)
        case .object("kubernetes.URL"):
            let size = size(arguments[1]) ?? Size(1)
            return CallCost(cost: CELCostRange(1, size.max) * CostFormula.stringCostFactor)
        case .object(let name) where Self.typesWithUnitCostEquality.contains(name):
            return CallCost(cost: CELCostRange(1))
        default: return comparisonCost(arguments)
        }
    }

    private static let typesWithUnitCostEquality: Set<String> = [
        "kubernetes.Quantity", "kubernetes.Semver", "kubernetes.authorization.Authorizer",
        "kubernetes.authorization.PathCheck", "kubernetes.authorization.GroupCheck",
        "kubernetes.authorization.ResourceCheck", "kubernetes.authorization.Decision"
    ]
}

// String and list functions.
extension CostEstimator {
    /// The size of a list's elements according to the schema; unknown if the list has no schema.
    private func elementSize(_ list: Expression) -> Size {
        guard let path = path(list) else { return .unknown }
        return declaredSize(.part(of: path, .elements)) ?? .unknown
    }

    /// The cost of reading a whole list or string. A type without parameters is treated as a string.
    private mutating func traversalCost(_ value: Expression) -> CELCostRange {
        guard let element = value.type?.parameters.first else {
            return sizeOrUnknown(value) * CostFormula.stringCostFactor
        }
        var elementCost = CELCostRange(1)
        if element == .string || element == .bytes {
            elementCost = elementCost + elementSize(value) * CostFormula.stringCostFactor
        }
        return sizeOrUnknown(value) * elementCost
    }

    private mutating func regexCost(_ text: Expression, _ pattern: Expression) -> CELCostRange {
        ((sizeOrUnknown(text) + Size(1)) * CostFormula.stringCostFactor)
            * (sizeOrUnknown(pattern) * CostFormula.regexCostFactor)
    }

    /// Estimates `containsIP` or `containsCIDR`. `text` is the argument if it is a string that must be parsed.
    private mutating func cidrContainsCost(_ costFormula: CostFormula, _ text: Expression?) -> CELCostRange {
        // The bytes of an IPv4 or IPv6 address.
        let size = Size(4, 16)
        var cost = (size + size) * CostFormula.stringCostFactor
        if case .containsNetwork = costFormula { cost = cost + size * CostFormula.stringCostFactor + CELCostRange(1) }
        return text.map { cost + sizeOrUnknown($0) * CostFormula.stringCostFactor } ?? cost
    }

    private mutating func splitCost(_ text: Expression, _ arguments: [Expression]) -> CallCost {
        let size = sizeOrUnknown(text)
        var sizeMax = size.max
        if arguments.count > 1, case .literal(.int(let limit)) = arguments[1].kind {
            // A negative limit, which means none, becomes a huge number.
            sizeMax = UInt64(bitPattern: limit)
        }
        return CallCost(cost: size * (2 * CostFormula.stringCostFactor), size: Size(0, sizeMax))
    }

    private mutating func joinCost(_ list: Expression, _ arguments: [Expression]) -> CallCost {
        let count = sizeOrUnknown(list)
        var size = count * elementSize(list)
        if let separator = arguments.first {
            let gaps = Size(count.min == 0 ? 0 : count.min - 1, count.max == 0 ? 0 : count.max - 1)
            size = size + sizeOrUnknown(separator) * gaps
        }
        return CallCost(cost: size * CostFormula.stringCostFactor, size: size)
    }

    /// Estimates `replace`. The result's size is `count` times that of the new text, plus the `kept` characters. Both
    /// are computed separately for the largest and the smallest result, as upstream does.
    private mutating func replaceCost(_ text: Expression, _ arguments: [Expression]) -> CallCost {
        // An empty `old` matches before each character and at the end. If `new` cannot make the text longer (or, for
        // the minimum, shorter), the text counts as unchanged. Otherwise all of it counts as replaced.
        let (size, old, new) = (sizeOrUnknown(text), sizeOrUnknown(arguments[0]), sizeOrUnknown(arguments[1]))
        let emptyMatchCount = { (size: UInt64) in size == .max ? size : size + 1 }
        let matchCount = { (size: UInt64, part: UInt64) in
            // The bound is the largest `Double` that fits in a `UInt64`.
            UInt64(min((Double(size) / Double(part)).rounded(.up), 0x1.fffffffffffffp63))
        }
        var count = Size(0)
        var kept = Size(0)
        if old.min == 0 {
            (count.max, kept.max) = (emptyMatchCount(size.max), size.max)
        } else if new.max <= old.min {
            kept.max = size.max
        } else {
            count.max = matchCount(size.max, old.min)
        }
        if old.max == 0 {
            (count.min, kept.min) = (emptyMatchCount(size.min), size.min)
        } else if old.max <= new.min {
            kept.min = size.min
        } else {
            count.min = matchCount(size.min, old.max)
        }
        return CallCost(cost: size * (2 * CostFormula.stringCostFactor), size: count * new + kept)
    }
}
