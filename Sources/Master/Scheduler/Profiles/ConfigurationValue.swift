// A value of the scheduler's configuration file with its path, so that each refusal names its place.

import API

/// Why a KubeSchedulerConfiguration is refused.
package struct SchedulerConfigurationError: Error, CustomStringConvertible {
    package var description: String
}

struct ConfigurationValue {
    typealias Failure = SchedulerConfigurationError

    let json: JSON
    var path: String = ""

    var isAbsent: Bool { json.isNull }

    subscript(key: String) -> ConfigurationValue {
        ConfigurationValue(json: json[key] ?? .null, path: path.isEmpty ? key : "\(path).\(key)")
    }

    func refusal(_ problem: String) -> Failure {
        Failure(description: "\(path.isEmpty ? "the file" : path) \(problem)")
    }

    /// Refuses everything but an absent value and a mapping with some of these keys.
    func allow(_ keys: [String]) throws(Failure) {
        if isAbsent { return }
        guard let object = json.object else { throw refusal("must be a mapping") }
        guard let other = object.keys.first(where: { !keys.contains($0) }) else { return }
        throw self[other].refusal("is not supported; supported there: \(keys.joined(separator: ", "))")
    }

    /// The items of a list, which are mappings with some of these keys.
    func items(with keys: [String]) throws(Failure) -> [ConfigurationValue] {
        guard isAbsent || json.array != nil else { throw refusal("must be a list") }
        let items = json.elements.enumerated().map { ConfigurationValue(json: $1, path: "\(path)[\($0)]") }
        for item in items { try item.allow(keys) }
        return items
    }

    func text(or fallback: String? = nil) throws(Failure) -> String {
        guard let text = isAbsent ? fallback : json.string, !text.isEmpty else { throw refusal("must be a name") }
        return text
    }

    @discardableResult
    func one(of words: [String], or fallback: String? = nil) throws(Failure) -> String {
        guard let word = isAbsent ? fallback : json.string, words.contains(word) else {
            throw refusal("must be \(words.joined(separator: " or "))")
        }
        return word
    }

    @discardableResult
    func number(in range: ClosedRange<Int64>, or fallback: Int64? = nil) throws(Failure) -> Int64 {
        guard let number = isAbsent ? fallback : json.int, range.contains(number) else {
            throw refusal("must be a whole number from \(range.lowerBound) to \(range.upperBound)")
        }
        return number
    }
}
