// Caches compiled CEL device selectors by their text, and their result for each device, because thousands of pods use
// the same selectors.

import CEL
import Synchronization

/// A compiled selector. It is a class, so that `SelectorResults` can recognize it by identity.
final class DeviceSelector: Sendable {
    let compiled: CELDeviceSelector
    init(_ compiled: CELDeviceSelector) { self.compiled = compiled }
}

final class SelectorCache: Sendable {
    static let selectorsMax = 512
    private let cache = Mutex<[String: Result<DeviceSelector, CELDeviceSelector.CompileError>]>([:])

    func selector(_ text: String) throws(CELDeviceSelector.CompileError) -> DeviceSelector {
        if let cached = cache.withLock({ $0[text] }) { return try cached.get() }
        let compiled: Result<DeviceSelector, CELDeviceSelector.CompileError>
        do throws(CELDeviceSelector.CompileError) {
            compiled = .success(DeviceSelector(try CELDeviceSelector(text)))
        } catch {
            compiled = .failure(error)
        }
        cache.withLock { cache in
            if cache.count >= Self.selectorsMax { cache = [:] }
            cache[text] = compiled
        }
        return try compiled.get()
    }
}

/// Caches the results of selectors for one device. The results stay valid because a device is immutable.
final class SelectorResults: Sendable {
    private static let resultsMax = 32
    private let cache = Mutex<[(selector: DeviceSelector, isMatch: Bool)]>([])

    /// Returns whether the selector matches, and the CEL cost of evaluating it. A cached result costs 0.
    func evaluate(_ selector: DeviceSelector, on device: CELDevice) throws(CELFailure) -> (isMatch: Bool, cost: UInt64)
    {
        let cached = cache.withLock { $0.first { $0.selector === selector }?.isMatch }
        if let cached { return (cached, 0) }
        let answer = selector.compiled.matches(device)
        let isMatch = try answer.result.get()
        cache.withLock { cache in
            if cache.count >= Self.resultsMax { cache.removeFirst() }
            cache.append((selector, isMatch))
        }
        return (isMatch, answer.cost)
    }
}
