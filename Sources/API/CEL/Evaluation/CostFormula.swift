// The runtime cost of CEL calls, in Kubernetes' cost units (about 50 ns each). Every function has one cost formula, a
// case of `CostFormula`. This file computes the cost for actual values; `CostEstimator+Calls.swift` estimates it in
// advance. These numbers decide which rules a cluster accepts.
//
// A value's `sizeForCost` is its number of characters, bytes or elements; 1 if it has no size.

enum CostFormula: Sendable, Hashable {
    /// Costs one unit.
    case unit
    /// An authorization check. The cost limit of one expression allows two of them.
    case accessCheck
    /// Parses the argument as a label or field selector.
    case selector
    /// Reads all elements of a list, or all characters of a string.
    case traversal
    /// Reads the first string argument `passes` times. With `keepsSize`, the result is estimated to be as long as that
    /// string.
    case stringScan(passes: Double, keepsSize: Bool)
    case split, replace, join
    /// Matches a regular expression against a string. `search` is the formula of `find` and `findAll`.
    case search, matches
    /// `containsIP` and `containsCIDR`. With `isString`, the argument is a string that must be parsed first.
    case containsAddress(isString: Bool), containsNetwork(isString: Bool)
    /// Validates a string against a named format.
    case validation
    // The following formulas depend on the overload, not only on the function's name.
    /// `startsWith`, `endsWith`: the cost depends on the size of the receiver, the estimate on that of the argument.
    case prefixOrSuffix
    case stringToBytes, bytesToString, quote, format, contains
    /// The operators: `in` on a list, `<` and the like on strings or bytes, and `+`.
    case membership, stringComparison, stringConcatenation, listConcatenation
    /// Creates a new list. The cost grows with its length.
    case newList
    case flatten, sort, sortByKeys, distinct
    /// Compares each element of one list with each of the other, `passes` times.
    case setOperation(passes: Double)

    /// The base costs of constructing a list, a map and an object.
    static let listCreationCost: UInt64 = 10
    static let mapCreationCost: UInt64 = 30
    static let structureCreationCost: UInt64 = 40
    static let accessCheckCost: UInt64 = 350_000
    /// The base cost of a function that returns a new list: one unit for the call, plus the list.
    static let listCallCost: UInt64 = 1 + listCreationCost
    /// Kubernetes assumes that a selector has one requirement per two characters, and charges 50 units for each.
    static let selectorRequirementsPerCharacter = 0.5
    static let selectorRequirementCost = 50.0

    /// The cost per character of a string. `regexCostFactor` is the cost per character of a regular expression.
    static let stringCostFactor = 0.1
    static let regexCostFactor = 0.25

    /// Whether the formula also applies if the overload is chosen only at run time. Otherwise such a call costs 1.
    var appliesToDynamicDispatch: Bool {
        switch self {
        case .accessCheck, .selector, .traversal, .stringScan, .split, .replace, .join, .search, .validation: true
        case .containsAddress, .containsNetwork: true
        default: false
        }
    }

    /// `size` times `factor`, rounded up.
    private static func scaled(_ size: UInt64, _ factor: Double) -> UInt64 {
        UInt64((Double(size) * factor).rounded(.up))
    }

    private static func regexCost(_ text: CELValue, patternSize: UInt64) -> UInt64 {
        scaled(text.sizeForCost + 1, stringCostFactor) * scaled(patternSize, regexCostFactor)
    }

    static func equalityCost(_ left: CELValue, _ right: CELValue) -> UInt64 {
        switch (left, right) {
        case (.int, _), (.bool, _), (.null, _), (.double, _), (.uint, _): 1
        case (.string(let a), .string(let b)): scaled(smallerSize(a, b), stringCostFactor)
        case (.quantity, _), (.address, _), (.network, _), (.format, _), (.url, _), (.version, _), (.authorizer, _): 1
        default: scaled(min(left.sizeForCost, right.sizeForCost), stringCostFactor)
        }
    }

    /// The number of characters in the shorter of two strings. The longer one is counted only if its byte count does
    /// not decide.
    private static func smallerSize(_ a: String, _ b: String) -> UInt64 {
        let (short, long) = a.utf8.count <= b.utf8.count ? (a, b) : (b, a)
        let size = short.unicodeScalars.count
        // A character has at most 4 bytes.
        if long.utf8.count >= 4 * size { return UInt64(size) }
        return UInt64(min(size, long.unicodeScalars.count))
    }

    /// The cost of one call. For a method, `arguments` begins with the receiver.
    func cost(_ arguments: [CELValue], _ result: CELValue) -> UInt64 {
        switch self {
        case .unit, .listConcatenation: 1
        case .accessCheck: Self.accessCheckCost
        case .selector: Self.selectorCost(length: arguments[1].sizeForCost)
        case .traversal: Self.traversalCost(arguments[0])
        case .stringScan(let passes, _): Self.scaled(arguments[0].sizeForCost, passes * Self.stringCostFactor)
        case .split, .replace: Self.scaled(arguments[0].sizeForCost, 2 * Self.stringCostFactor)
        case .join: Self.scaled(result.sizeForCost, 2 * Self.stringCostFactor)
        case .search, .matches: Self.regexCost(arguments[0], patternSize: arguments[1].sizeForCost)
        case .containsAddress(let isString): Self.cidrContainsCost(arguments, isString: isString, isNetwork: false)
        case .containsNetwork(let isString): Self.cidrContainsCost(arguments, isString: isString, isNetwork: true)
        case .validation:
            if case .format(let format) = arguments[0] {
                Self.regexCost(arguments[1], patternSize: UInt64(format.patternSize))
            } else {
                1
            }
        default: overloadSpecificCost(arguments, result)
        }
    }

    /// Continues `cost` with the cases from `prefixOrSuffix` on.
    private func overloadSpecificCost(_ arguments: [CELValue], _ result: CELValue) -> UInt64 {
        let firstSize = arguments[0].sizeForCost
        switch self {
        case .prefixOrSuffix, .stringToBytes, .bytesToString, .quote, .format:
            return Self.scaled(firstSize, Self.stringCostFactor)
        case .contains:
            return Self.scaled(firstSize, Self.stringCostFactor)
                * Self.scaled(arguments[1].sizeForCost, Self.stringCostFactor)
        case .membership: return arguments[1].sizeForCost
        case .stringComparison: return Self.scaled(min(firstSize, arguments[1].sizeForCost), Self.stringCostFactor)
        case .stringConcatenation: return Self.scaled(firstSize + arguments[1].sizeForCost, Self.stringCostFactor)
        case .newList: return Self.listCallCost + result.sizeForCost
        case .flatten:
            var depth = 1.0
            if arguments.count == 2, case .int(let requestedDepth) = arguments[1] { depth = Double(requestedDepth) }
            // The upper bound keeps the conversion from trapping.
            return Self.listCallCost + UInt64(max(0, min(Double(firstSize) * depth, 1e18)))
        case .sort, .distinct: return Self.pairwiseComparisonCost(arguments[0])
        case .sortByKeys: return Self.pairwiseComparisonCost(arguments[1])
        case .setOperation(let passes): return 1 + UInt64(Double(firstSize * arguments[1].sizeForCost) * passes)
        default: return 1
        }
    }

    private static func selectorCost(length: UInt64) -> UInt64 {
        let requirementCount = scaled(length, selectorRequirementsPerCharacter)
        return listCreationCost + scaled(length, stringCostFactor) + scaled(requirementCount, selectorRequirementCost)
    }

    /// The cost of `sort` or `distinct`, as if each element were compared with every other.
    private static func pairwiseComparisonCost(_ value: CELValue) -> UInt64 {
        guard case .list(let list) = value, list.count > 0 else { return listCallCost }
        var factor = 2.0
        switch Result(catching: { try list.element(0) }) {
        case .success(.string), .success(.bytes): factor += stringCostFactor
        // If the element cannot be read, the call itself has already failed.
        case .success, .failure: break
        }
        return listCallCost + UInt64(Double(list.count * list.count) * factor)
    }

    private static func cidrContainsCost(_ arguments: [CELValue], isString: Bool, isNetwork: Bool) -> UInt64 {
        let size = arguments[0].sizeForCost
        var cost = scaled(2 * size, stringCostFactor)
        if isNetwork { cost += scaled(size, stringCostFactor) + 1 }
        return isString ? cost + scaled(arguments[1].sizeForCost, stringCostFactor) : cost
    }

    private static func traversalCost(_ value: CELValue) -> UInt64 {
        switch value {
        case .string(let text): UInt64(Double(text.utf8.count) * stringCostFactor)
        case .bytes(let bytes): UInt64(Double(bytes.count) * stringCostFactor)
        case .list(let list): elementsOrEmpty(list).reduce(0) { $0 + traversalCost($1) }
        case .map(.entries(let entries)):
            zip(entries.keys, entries.values).reduce(0) { $0 + traversalCost($1.0) + traversalCost($1.1) }
        default: 1
        }
    }

    private static func elementsOrEmpty(_ list: CELList) -> [CELValue] {
        do { return try list.allElements() } catch { return [] }
    }
}
