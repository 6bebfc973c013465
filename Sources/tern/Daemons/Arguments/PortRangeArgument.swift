// Parses a range of ports in kube-apiserver's notations: `FIRST-LAST`, `FIRST+MORE`, or one port.
import ArgumentParser

struct PortRangeArgument: ExpressibleByArgument {
    let ports: ClosedRange<Int64>

    init(_ ports: ClosedRange<Int64>) { self.ports = ports }

    init?(argument: String) {
        let parts: [Substring] = argument.split(omittingEmptySubsequences: false) { $0 == "-" || $0 == "+" }
        let numbers: [Int64] = parts.compactMap { UInt16($0) }.map { Int64($0) }
        guard numbers.count == parts.count, parts.count <= 2, let first = numbers.first, let second = numbers.last
        else {
            return nil
        }
        let last: Int64 = argument.contains("+") ? first + second : second
        guard first > 0, first <= last, last <= UInt16.max else { return nil }
        ports = first...last
    }

    var defaultValueDescription: String { "\(ports.lowerBound)-\(ports.upperBound)" }
}
