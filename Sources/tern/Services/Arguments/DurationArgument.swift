// Parses a duration flag, in Kubernetes' notation (`40s`, `1m30s`, `500ms`) or as whole seconds.
import System
import API
import ArgumentParser

struct DurationArgument: ExpressibleByArgument {
    let milliseconds: Int64

    init(seconds: Int32) { milliseconds = Int64(seconds) * 1000 }

    init?(argument: String) {
        let isBareNumber = Int64(argument) != nil
        guard let parsed = GoDuration.milliseconds(isBareNumber ? argument + "s" : argument) else { return nil }
        milliseconds = parsed
    }

    /// The duration in seconds, rounded up so that a short one does not become 0.
    var seconds: Int { Int((Double(milliseconds) / 1000).rounded(.up)) }

    var defaultValueDescription: String { "\(seconds)s" }
}
