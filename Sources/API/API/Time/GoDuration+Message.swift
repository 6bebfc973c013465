// Go's words for an invalid duration, which the API repeats.
import System

extension GoDuration {
    /// nil if the text is valid.
    package static func problem(_ text: String) -> String? {
        do { _ = try parse(text) } catch { return error.message(about: text) }
        return nil
    }
}

extension GoDuration.Problem {
    func message(about text: String) -> String {
        switch self {
        case .invalid: "time: invalid duration \(Go.quote(text))"
        case .missingUnit: "time: missing unit in duration \(Go.quote(text))"
        case .unknownUnit(let unit): "time: unknown unit \(Go.quote(unit)) in duration \(Go.quote(text))"
        }
    }
}
