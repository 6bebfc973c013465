// Caches compiled CEL device selectors by their text, and their result for each device, because thousands of pods use
// the same selectors.

import CEL
import Synchronization

final class DeviceSelector: Sendable {
    let compiled: CELDeviceSelector
    init(_ compiled: CELDeviceSelector) { self.compiled = compiled }
}

final class SelectorCache: Sendable {
    static let selectorsMax = 512
    private let known = Mutex<[String: Result<DeviceSelector, CELDeviceSelector.Flaw>]>([:])

    func selector(_ text: String) throws(CELDeviceSelector.Flaw) -> DeviceSelector {
        if let found = known.withLock({ $0[text] }) { return try found.get() }
        let made: Result<DeviceSelector, CELDeviceSelector.Flaw>
        do throws(CELDeviceSelector.Flaw) { made = .success(DeviceSelector(try CELDeviceSelector(text))) } catch {
            made = .failure(error)
        }
        known.withLock { known in
            if known.count >= Self.selectorsMax { known = [:] }
            known[text] = made
        }
        return try made.get()
    }
}

/// The answers of selectors about one device. A device never changes.
final class DeviceAnswers: Sendable {
    private static let answersMax = 32
    private let known = Mutex<[(selector: DeviceSelector, isMatch: Bool)]>([])

    /// The answer, and its cost when it was found now.
    func ask(_ selector: DeviceSelector, about device: CELDevice) throws(CELFailure) -> (isMatch: Bool, cost: UInt64) {
        let old = known.withLock { $0.first { $0.selector === selector }?.isMatch }
        if let old { return (old, 0) }
        let answer = selector.compiled.matches(device)
        let isMatch = try answer.result.get()
        known.withLock { known in
            if known.count >= Self.answersMax { known.removeFirst() }
            known.append((selector, isMatch))
        }
        return (isMatch, answer.cost)
    }
}
