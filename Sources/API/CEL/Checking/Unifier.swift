// Type unification for CEL: infers the type parameters of a call by matching argument types to parameter types. A
// failed attempt is rolled back, in time proportional to the bindings that it made.

struct Unifier {
    /// The types inferred so far, by the number of the type variable (`CELType.parameter`).
    private var bindings: [Int: CELType] = [:]
    /// The binding before each change, to undo changes.
    private var undoLog: [(variable: Int, before: CELType?)] = []
    private var nextVariable = 0
    private let work: Work = Work()

    /// A class, since reading a type counts too.
    private final class Work { var stepsLeft: Int = CELLimits.typeStepsMax }

    /// Whether the types have exceeded a limit. All results are meaningless from then on.
    var isExhausted: Bool { work.stepsLeft < 0 }

    private func step() -> Bool {
        work.stepsLeft -= 1
        return !isExhausted
    }

    /// Returns the type, or `.error` if it exceeds a limit.
    func bounded(_ type: CELType) -> CELType {
        var (unvisited, count): ([CELType], Int) = ([type], 0)
        while let part = unvisited.popLast(), step() {
            count += 1
            if count > CELLimits.typePartsMax { work.stepsLeft = -1 }
            unvisited += part.parameters
        }
        return isExhausted ? .error : type
    }

    /// Returns a new, unbound type variable.
    mutating func newVariable() -> CELType {
        nextVariable += 1
        return .parameter(nextVariable - 1)
    }

    /// Returns the overload's signature with fresh type variables in place of its type parameters.
    mutating func instantiate(_ overload: Overload) -> (parameters: [CELType], result: CELType) {
        if overload.typeParameterCount == 0 { return (overload.parameters, overload.result) }
        let variables = (0..<overload.typeParameterCount).map { _ in newVariable() }
        return (overload.parameters.map { Self.substitute($0, variables) }, Self.substitute(overload.result, variables))
    }

    private static func substitute(_ type: CELType, _ variables: [CELType]) -> CELType {
        if case .parameter(let number) = type { return variables[number] }
        return type.mapParameters { substitute($0, variables) }
    }

    /// Whether `source` is assignable to `target`. If so, binds the type variables involved.
    mutating func assign(_ source: CELType, to target: CELType) -> Bool { attempt { $0.unify(source, target) } }

    mutating func assign(_ sources: [CELType], to targets: [CELType]) -> Bool {
        sources.count == targets.count
            && attempt { unifier in zip(sources, targets).allSatisfy { unifier.unify($0, $1) } }
    }

    /// Runs `body`, and undoes its bindings if it returns false.
    private mutating func attempt(_ body: (inout Unifier) -> Bool) -> Bool {
        let undoMark = undoLog.count
        if body(&self) { return true }
        while undoLog.count > undoMark, let change = undoLog.popLast() { bindings[change.variable] = change.before }
        return false
    }

    private mutating func bind(_ variable: Int, _ type: CELType) {
        undoLog.append((variable, bindings[variable]))
        bindings[variable] = type
    }

    /// Matches two types and binds their type variables. A failure may leave bindings, so call it within `attempt`.
    private mutating func unify(_ source: CELType, _ target: CELType) -> Bool {
        guard step() else { return false }
        // If an unbound target variable cannot be bound, the source may still be a variable that can.
        if case .parameter(let variable) = target {
            let wasBound = bindings[variable] != nil
            if resolve(variable, with: source) { return true }
            if wasBound { return false }
        }
        if case .parameter(let variable) = source { return resolve(variable, with: target) }
        if source.isDynamicOrError || target.isDynamicOrError { return true }
        if source == .null || target == .null { return Self.isNullable(source) && Self.isNullable(target) }
        switch (source, target) {
        case (.type, .type): return true
        case (.list, .list), (.map, .map), (.opaque, .opaque):
            let (left, right) = (source.parameters, target.parameters)
            guard source.name == target.name, left.count == right.count else { return false }
            for (left, right) in zip(left, right) where !unify(left, right) { return false }
            return true
        default: return source == target
        }
    }

    private static func isNullable(_ type: CELType) -> Bool {
        switch type {
        case .null, .object, .opaque, .duration, .timestamp: true
        default: false
        }
    }

    /// Binds a type variable to `type`, or checks `type` against its existing binding and keeps the more general of the
    /// two.
    private mutating func resolve(_ variable: Int, with type: CELType) -> Bool {
        if type == .parameter(variable) { return true }
        if let bound = bindings[variable] {
            if bound == type { return true }
            guard unify(type, bound) else { return false }
            let moreGeneral = Self.isAtLeastAsGeneral(type, bound) ? type : bound
            if !occurs(variable, in: moreGeneral) { bind(variable, moreGeneral) }
            return true
        }
        if occurs(variable, in: type) { return false }
        bind(variable, type)
        return true
    }

    /// The occurs check: a variable must not be bound to a type that contains it, which would be infinite.
    private func occurs(_ variable: Int, in type: CELType) -> Bool {
        guard step() else { return true }
        if case .parameter(let other) = type {
            return other == variable || bindings[other].map { occurs(variable, in: $0) } ?? false
        }
        return type.parameters.contains { occurs(variable, in: $0) }
    }

    /// Whether `left` covers `right`. `dyn` and type variables cover every type, so `list(dyn)` covers `list(int)`.
    static func isAtLeastAsGeneral(_ left: CELType, _ right: CELType) -> Bool {
        if left == .dynamic { return true }
        if case .parameter = left { return true }
        if right == .dynamic { return false }
        if case .parameter = right { return false }
        if case (.type, .type) = (left, right) { return true }
        let (leftParameters, rightParameters) = (left.parameters, right.parameters)
        guard left.name == right.name, leftParameters.count == rightParameters.count else { return false }
        return zip(leftParameters, rightParameters).allSatisfy(isAtLeastAsGeneral)
    }

    /// Returns the type with all known bindings substituted. With `isFinal`, unbound type variables become `dyn`.
    func resolved(_ type: CELType, isFinal: Bool = false) -> CELType {
        guard step() else { return .error }
        if case .parameter(let variable) = type {
            return bindings[variable].map { resolved($0, isFinal: isFinal) } ?? (isFinal ? .dynamic : type)
        }
        return type.mapParameters { resolved($0, isFinal: isFinal) }
    }
}

extension CELType {
    /// Applies `change` to the types directly inside this one, such as `int` in `list(int)`.
    func mapParameters(_ change: (CELType) -> CELType) -> CELType {
        switch self {
        case .list(let element): .list(change(element))
        case .map(let key, let value): .map(change(key), change(value))
        case .type(let inner?): .type(change(inner))
        case .opaque(let name, let parameters) where !parameters.isEmpty: .opaque(name, parameters.map(change))
        default: self
        }
    }
}
