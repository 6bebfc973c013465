// Bounds the values that an expression builds. A list may hold one value many times at no cost, so that its written
// size doubles with each step. Whatever compares, formats or converts it has to walk that size.
import API

extension Frame {
    /// Each value counts as this many bytes, plus its text and its elements.
    private static let valueBytes: Int = 16

    /// Returns a new list, map or object, unless it is too large or too deep when written out.
    mutating func bounded(_ value: CELValue) throws(CELFailure) -> CELValue {
        var room: Int = CELLimits.resultMax
        try take(value, from: &room)
        return value
    }

    /// Takes the written size of the value from `room`, and from the evaluation's steps.
    mutating func take(_ value: CELValue, from room: inout Int) throws(CELFailure) {
        let before: Int = room
        try Self.measure(value, depth: 0, &room)
        try budget.consume(before - room)
    }

    /// Adds the cost of a call, and the steps of those calls whose cost does not tell their work.
    mutating func charge(_ formula: CostFormula, _ arguments: [CELValue], _ result: CELValue) throws(CELFailure) {
        switch formula {
        case .traversal, .format, .flatten: for argument in arguments { _ = try bounded(argument) }
        default: break
        }
        try addCost(formula.cost(arguments, result))
    }

    private static func measure(_ value: CELValue, depth: Int, _ room: inout Int) throws(CELFailure) {
        guard depth <= CELLimits.valueDepthMax else { throw .costExceeded }
        room -= valueBytes
        var parts: [CELValue] = []
        switch value {
        case .string(let text): room -= text.utf8.count
        case .bytes(let bytes): room -= bytes.count
        case .list(.data(let elements, _)): room -= JSON.array(elements).approximateSize(atMost: room)
        case .map(.data(let object, _)): room -= JSON.object(object).approximateSize(atMost: room)
        case .list(.values(let values)): parts = values
        case .map(.entries(let entries)): parts = entries.keys + entries.values
        case .optional(let inner?): parts = [inner]
        case .structure(let structure): parts = structure.fields.map { $0.value }
        default: break
        }
        guard room > 0 else { throw .costExceeded }
        for part in parts { try measure(part, depth: depth + 1, &room) }
    }
}
