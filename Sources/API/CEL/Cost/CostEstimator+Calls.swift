// Estimates the cost of CEL function calls before the argument values are known. `Price` computes the actual cost.

extension CostEstimator {
    /// The estimated cost of a call, and the size of its result if that is known.
    struct CallCost {
        var cost: CELCostRange
        var size: Size?
    }

    mutating func call(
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
        var range = CELCostRange(.max, 0)
        var size: Size?
        for overload in expression.overloads {
            let found = cost(of: overload, target, arguments, argumentCosts, expression)
            range = range.union(found.cost)
            if let other = found.size { size = size?.union(other) ?? other }
            switch overload.id {
            case "index_list":
                size = entry(arguments[0])?.value
                extend(expression, from: arguments[0], .elements)
            case "index_map":
                size = entry(arguments[0])?.value
                extend(expression, from: arguments[0], .values)
            default: break
            }
            if size == nil { size = self.size(expression) }
        }
        setSize(size, of: expression)
        return total + range
    }

    private mutating func cost(
        of overload: Overload, _ target: Expression?, _ arguments: [Expression], _ costs: [CELCostRange],
        _ expression: Expression
    ) -> CallCost {
        switch overload.function {
        case Operator.and, Operator.or:
            return CallCost(cost: CELCostRange(costs[0].min, (costs[0] + costs[1]).max))
        case Operator.conditional:
            let size = sizeOrUnknown(arguments[1]).union(sizeOrUnknown(arguments[2]))
            if let yes = entry(arguments[1]), let no = entry(arguments[2]) { setEntry(yes.union(no), of: expression) }
            return CallCost(cost: costs[0] + costs[1].union(costs[2]), size: size)
        default: break
        }
        var found = price(overload.price, overload, target, arguments, expression)
        found.cost = costs.reduce(found.cost, +)
        return found
    }

    /// Estimates the cost of the call itself, without its arguments, by its cost formula (`Price`).
    private mutating func price(
        _ price: Price, _ overload: Overload, _ target: Expression?, _ arguments: [Expression],
        _ expression: Expression
    ) -> CallCost {
        let all = (target.map { [$0] } ?? []) + arguments
        let text = Price.textFactor
        switch price {
        case .unit:
            if overload.function == Operator.equals || overload.function == Operator.notEquals {
                return equality(arguments)
            }
            return CallCost(cost: CELCostRange(1))
        case .accessCheck: return CallCost(cost: CELCostRange(350_000))
        case .selector:
            let size = sizeOrUnknown(arguments[0])
            return CallCost(cost: CELCostRange(10) + size * text + (size * 0.5) * 50)
        case .traversal: return CallCost(cost: traversal(all[0]))
        case .text(let times, let keepsSize):
            let size = sizeOrUnknown(all[0])
            return CallCost(cost: size * (times * text), size: keepsSize ? size : nil)
        case .split: return split(all[0], arguments)
        case .replace: return replace(all[0], arguments)
        case .join: return join(all[0], arguments)
        case .search:
            return CallCost(cost: pattern(all[0], all[1]), size: Size(0, sizeOrUnknown(all[0]).max))
        case .matches:
            // Upstream estimates only `text.matches(pattern)`. The form `matches(text, pattern)` counts as 1.
            return CallCost(cost: target == nil ? CELCostRange(1) : pattern(all[0], all[1]))
        case .validation: return CallCost(cost: (sizeOrUnknown(arguments[0]) * text) * (128 * Price.patternFactor))
        case .containsAddress(let isText), .containsNetwork(let isText):
            return CallCost(cost: contained(price, isText ? arguments[0] : nil))
        default: return signaturePrice(price, target, arguments, expression)
        }
    }

    private mutating func signaturePrice(
        _ price: Price, _ target: Expression?, _ arguments: [Expression], _ expression: Expression
    ) -> CallCost {
        let text = Price.textFactor
        let first = sizeOrUnknown(arguments.first ?? target ?? expression)
        switch price {
        case .affix: return CallCost(cost: first * text)
        case .textToBytes:
            return CallCost(cost: first * text, size: Size(first.min, first.max &* 4))
        case .bytesToText: return CallCost(cost: first * text, size: Size(first.min / 4, first.max))
        case .quote: return CallCost(cost: first * text, size: Size(first.min &+ 2, first.max &* 2 &+ 2))
        case .format: return CallCost(cost: sizeOrUnknown(target ?? expression) * text)
        case .contains:
            return CallCost(cost: (sizeOrUnknown(target ?? expression) * text) * (first * text))
        case .membership: return CallCost(cost: sizeOrUnknown(arguments[1]) * 1)
        case .textOrder: return comparison(arguments)
        case .joinedText, .joinedList:
            let size = first + sizeOrUnknown(arguments[1])
            if let left = entry(arguments[0]), let right = entry(arguments[1]) {
                setEntry(left.union(right), of: expression)
            }
            return CallCost(cost: price == .joinedList ? CELCostRange(1) : size * text, size: size)
        default: return listPrice(price, target, arguments)
        }
    }

    private mutating func listPrice(_ price: Price, _ target: Expression?, _ arguments: [Expression]) -> CallCost {
        let made = { (size: Size, factor: Double) in
            CallCost(cost: size * factor + CELCostRange(1) + CELCostRange(10), size: size)
        }
        let receiver = target.map { sizeOrUnknown($0) } ?? .unknown
        switch price {
        case .newList:
            guard target != nil else { return made(Size(literal(arguments[0]) ?? .max), 1) }
            if arguments.isEmpty { return made(receiver, 1) }
            let (start, end) = (literal(arguments[0]) ?? 0, literal(arguments[1]) ?? receiver.max)
            return made(Size(end &- start), 1)
        case .flatten:
            let depth = arguments.isEmpty ? 1 : literal(arguments[0]) ?? .max
            return made(receiver, Double(depth))
        case .distinct: return made(receiver * receiver, 2)
        case .sort: return made(receiver * receiver, 2 + (isText(target?.type) ? Price.textFactor : 0))
        case .sortByKeys:
            let keys = sizeOrUnknown(arguments[0])
            return made(keys * keys, 2 + (isText(arguments[0].type) ? Price.textFactor : 0))
        case .sets(let times):
            return CallCost(
                cost: (sizeOrUnknown(arguments[0]) * sizeOrUnknown(arguments[1])) * times + CELCostRange(1))
        default: return CallCost(cost: CELCostRange(1))
        }
    }

    private func isText(_ type: CELType?) -> Bool { type == .list(.string) || type == .list(.bytes) }

    private func literal(_ expression: Expression) -> UInt64? {
        guard case .literal(.int(let value)) = expression.kind else { return nil }
        return UInt64(max(0, value))
    }

    private mutating func comparison(_ arguments: [Expression]) -> CallCost {
        let most = min(sizeOrUnknown(arguments[0]).max, sizeOrUnknown(arguments[1]).max)
        return CallCost(cost: CELCostRange(most > 0 ? 1 : 0, most) * Price.textFactor)
    }

    private mutating func equality(_ arguments: [Expression]) -> CallCost {
        guard let type = arguments[0].type, type == arguments[1].type else { return comparison(arguments) }
        switch type {
        case .opaque("net.IP", _), .opaque("net.CIDR", _): return CallCost(cost: CELCostRange(1))
        case .object("kubernetes.NamedFormat"): return CallCost(cost: CELCostRange(1, 64) * Price.textFactor)
        case .object("kubernetes.URL"):
            let size = size(arguments[1]) ?? Size(1)
            return CallCost(cost: CELCostRange(1, size.max) * Price.textFactor)
        case .object(let name) where Self.plainTypes.contains(name): return CallCost(cost: CELCostRange(1))
        default: return comparison(arguments)
        }
    }

    private static let plainTypes: Set<String> = [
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

    private mutating func traversal(_ value: Expression) -> CELCostRange {
        guard let element = value.type?.parameters.first else { return sizeOrUnknown(value) * Price.textFactor }
        var each = CELCostRange(1)
        if element == .string || element == .bytes { each = each + elementSize(value) * Price.textFactor }
        return sizeOrUnknown(value) * each
    }

    private mutating func pattern(_ text: Expression, _ pattern: Expression) -> CELCostRange {
        ((sizeOrUnknown(text) + Size(1)) * Price.textFactor) * (sizeOrUnknown(pattern) * Price.patternFactor)
    }

    private mutating func contained(_ price: Price, _ text: Expression?) -> CELCostRange {
        let size = Size(4, 16)
        var cost = (size + size) * Price.textFactor
        if case .containsNetwork = price { cost = cost + size * Price.textFactor + CELCostRange(1) }
        return text.map { cost + sizeOrUnknown($0) * Price.textFactor } ?? cost
    }

    private mutating func split(_ text: Expression, _ arguments: [Expression]) -> CallCost {
        let size = sizeOrUnknown(text)
        var most = size.max
        if arguments.count > 1, case .literal(.int(let limit)) = arguments[1].kind { most = UInt64(bitPattern: limit) }
        return CallCost(cost: size * (2 * Price.textFactor), size: Size(0, most))
    }

    private mutating func join(_ list: Expression, _ arguments: [Expression]) -> CallCost {
        let count = sizeOrUnknown(list)
        var size = count * elementSize(list)
        if let separator = arguments.first {
            let gaps = Size(count.min == 0 ? 0 : count.min - 1, count.max == 0 ? 0 : count.max - 1)
            size = size + sizeOrUnknown(separator) * gaps
        }
        return CallCost(cost: size * Price.textFactor, size: size)
    }

    /// Estimates `replace`. The result's size is `count` times that of the new text, plus the `kept` characters. Both
    /// are computed separately for the largest and the smallest result, as upstream does.
    private mutating func replace(_ text: Expression, _ arguments: [Expression]) -> CallCost {
        let (size, old, new) = (sizeOrUnknown(text), sizeOrUnknown(arguments[0]), sizeOrUnknown(arguments[1]))
        let surrounded = { (size: UInt64) in size == .max ? size : size + 1 }
        let times = { (size: UInt64, part: UInt64) in
            UInt64(min((Double(size) / Double(part)).rounded(.up), 0x1.fffffffffffffp63))
        }
        var count = Size(0)
        var kept = Size(0)
        if old.min == 0 {
            (count.max, kept.max) = (surrounded(size.max), size.max)
        } else if new.max <= old.min {
            kept.max = size.max
        } else {
            count.max = times(size.max, old.min)
        }
        if old.max == 0 {
            (count.min, kept.min) = (surrounded(size.min), size.min)
        } else if old.max <= new.min {
            kept.min = size.min
        } else {
            count.min = times(size.min, old.max)
        }
        return CallCost(cost: size * (2 * Price.textFactor), size: count * new + kept)
    }
}
