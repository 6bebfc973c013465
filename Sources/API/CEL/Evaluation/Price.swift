// The runtime cost of CEL calls, in Kubernetes' cost units (about 50 ns each). Every function has one cost formula, its
// `Price`. This file computes the cost for actual values; `CostEstimator+Calls.swift` estimates it in advance. These
// numbers decide which rules a cluster accepts.

enum Price: Sendable, Hashable {
    /// Costs one unit.
    case unit
    /// An authorization check. The cost limit of one expression allows two of them.
    case accessCheck
    /// Parses the argument as a label or field selector.
    case selector
    /// Reads all elements of a list, or all characters of a string.
    case traversal
    /// Reads the first string argument `times` times. With `keepsSize`, the result is estimated to be as long as that
    /// string.
    case text(times: Double, keepsSize: Bool)
    case split, replace, join
    /// Matches a regular expression against a string.
    case search, matches
    case containsAddress(isText: Bool), containsNetwork(isText: Bool)
    /// Validates a string against a named format.
    case validation
    // The following formulas depend on the overload, not only on the function's name.
    /// `startsWith`, `endsWith`: the cost depends on the size of the receiver, the estimate on that of the argument.
    case affix
    case textToBytes, bytesToText, quote, format, contains
    case membership, textOrder, joinedText, joinedList
    /// Creates a new list. The cost grows with its length.
    case newList
    case flatten, sort, sortByKeys, distinct
    case sets(times: Double)

    /// The cost per character of a string. `patternFactor` is the cost per character of a regular expression.
    static let textFactor = 0.1
    static let patternFactor = 0.25

    /// Whether the formula also applies if the overload is chosen only at run time. Otherwise such a call costs 1.
    var isOfFunction: Bool {
        switch self {
        case .accessCheck, .selector, .traversal, .text, .split, .replace, .join, .search, .validation: true
        case .containsAddress, .containsNetwork: true
        default: false
        }
    }

    private static func scaled(_ size: UInt64, _ factor: Double) -> UInt64 {
        UInt64((Double(size) * factor).rounded(.up))
    }

    private static func pattern(_ text: CELValue, patternSize: UInt64) -> UInt64 {
        scaled(text.sizeForCost + 1, textFactor) * scaled(patternSize, patternFactor)
    }

    static func equality(_ left: CELValue, _ right: CELValue) -> UInt64 {
        switch (left, right) {
        case (.int, _), (.bool, _), (.null, _), (.double, _), (.uint, _): 1
        case (.string(let a), .string(let b)): scaled(smallerSize(a, b), textFactor)
        case (.quantity, _), (.address, _), (.network, _), (.format, _), (.url, _), (.version, _), (.authorizer, _): 1
        default: scaled(min(left.sizeForCost, right.sizeForCost), textFactor)
        }
    }

    /// The number of characters in the shorter of two strings. The longer one is counted only if its byte count does
    /// not decide.
    private static func smallerSize(_ a: String, _ b: String) -> UInt64 {
        let (short, long) = a.utf8.count <= b.utf8.count ? (a, b) : (b, a)
        let size = short.unicodeScalars.count
        if long.utf8.count >= 4 * size { return UInt64(size) }
        return UInt64(min(size, long.unicodeScalars.count))
    }

    func cost(_ arguments: [CELValue], _ result: CELValue) -> UInt64 {
        switch self {
        case .unit, .joinedList: 1
        case .accessCheck: 350_000
        case .selector:
            10 + Self.scaled(arguments[1].sizeForCost, Self.textFactor)
                + Self.scaled(Self.scaled(arguments[1].sizeForCost, 0.5), 50)
        case .traversal: Self.traversal(arguments[0])
        case .text(let times, _): Self.scaled(arguments[0].sizeForCost, times * Self.textFactor)
        case .split, .replace: Self.scaled(arguments[0].sizeForCost, 2 * Self.textFactor)
        case .join: Self.scaled(result.sizeForCost, 2 * Self.textFactor)
        case .search, .matches: Self.pattern(arguments[0], patternSize: arguments[1].sizeForCost)
        case .containsAddress(let isText): Self.contained(arguments, isText: isText, isNetwork: false)
        case .containsNetwork(let isText): Self.contained(arguments, isText: isText, isNetwork: true)
        case .validation:
            if case .format(let format) = arguments[0] {
                Self.pattern(arguments[1], patternSize: UInt64(format.patternSize))
            } else {
                1
            }
        default: signatureCost(arguments, result)
        }
    }

    private func signatureCost(_ arguments: [CELValue], _ result: CELValue) -> UInt64 {
        let first = arguments[0].sizeForCost
        switch self {
        case .affix, .textToBytes, .bytesToText, .quote, .format: return Self.scaled(first, Self.textFactor)
        case .contains:
            return Self.scaled(first, Self.textFactor) * Self.scaled(arguments[1].sizeForCost, Self.textFactor)
        case .membership: return arguments[1].sizeForCost
        case .textOrder: return Self.scaled(min(first, arguments[1].sizeForCost), Self.textFactor)
        case .joinedText: return Self.scaled(first + arguments[1].sizeForCost, Self.textFactor)
        case .newList: return 11 + result.sizeForCost
        case .flatten:
            var depth = 1.0
            if arguments.count == 2, case .int(let asked) = arguments[1] { depth = Double(asked) }
            return 11 + UInt64(max(0, min(Double(first) * depth, 1e18)))
        case .sort, .distinct: return Self.comparingAll(arguments[0])
        case .sortByKeys: return Self.comparingAll(arguments[1])
        case .sets(let times): return 1 + UInt64(Double(first * arguments[1].sizeForCost) * times)
        default: return 1
        }
    }

    private static func comparingAll(_ value: CELValue) -> UInt64 {
        guard case .list(let list) = value, list.count > 0 else { return 11 }
        var factor = 2.0
        switch Result(catching: { try list.element(0) }) {
        case .success(.string), .success(.bytes): factor += textFactor
        // If the element cannot be read, the call itself has already failed.
        case .success, .failure: break
        }
        return 11 + UInt64(Double(list.count * list.count) * factor)
    }

    private static func contained(_ arguments: [CELValue], isText: Bool, isNetwork: Bool) -> UInt64 {
        let size = arguments[0].sizeForCost
        var cost = scaled(2 * size, textFactor)
        if isNetwork { cost += scaled(size, textFactor) + 1 }
        return isText ? cost + scaled(arguments[1].sizeForCost, textFactor) : cost
    }

    private static func traversal(_ value: CELValue) -> UInt64 {
        switch value {
        case .string(let text): UInt64(Double(text.utf8.count) * textFactor)
        case .bytes(let bytes): UInt64(Double(bytes.count) * textFactor)
        case .list(let list): elements(list).reduce(0) { $0 + traversal($1) }
        case .map(.entries(let entries)):
            zip(entries.keys, entries.values).reduce(0) { $0 + traversal($1.0) + traversal($1.1) }
        default: 1
        }
    }

    private static func elements(_ list: CELList) -> [CELValue] {
        do { return try list.all() } catch { return [] }
    }
}
