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

/// Caches the results of selectors for one device. The results stay valid because a device is immutable.
final class DeviceAnswers: Sendable {
    private static let answersMax = 32
    private let known = Mutex<[(selector: DeviceSelector, isMatch: Bool)]>([])

    /// Returns whether the selector matches, and the CEL cost of evaluating it. A cached result costs 0.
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
