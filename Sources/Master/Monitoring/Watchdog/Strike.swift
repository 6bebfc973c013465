// The store's record that a master crashed or stalled while a loop worked on an object. No I/O.
import API
import KVCore

package struct Strike: Sendable {
    enum Cause: String, Sendable { case crashed, stalled }

    private static let prefix: String = "/tern/strikes/"
    package static let range: KeyRange = KeyRange.prefix(Key(prefix))

    package let item: LoopMonitor.Item
    let cause: Cause
    package let count: Int

    package var key: Key { Key("\(Self.prefix)\(item.loop)/\(item.key)") }
    var value: [UInt8] { Array("\(count) \(cause.rawValue)".utf8) }
    /// One failure may be the machine's.
    var setsAside: Bool { count >= 2 }
    package var reason: String { "masters have \(cause.rawValue) \(count) times while working on it" }

    /// A record of another form counts as no strike, and the next strike replaces it.
    package static func all(in view: KVView) -> [Strike] {
        view.range(RangeRequest(range)).items.compactMap { (record: KeyValue) -> Strike? in
            let name: String = String(decoding: record.key.bytes.dropFirst(prefix.utf8.count), as: UTF8.self)
            let parts: [Substring] = name.split(byte: "/", maxSplits: 1, omittingEmptySubsequences: false)
            let words: [Substring] = String(decoding: record.value, as: UTF8.self).split(byte: " ")
            guard parts.count == 2, words.count == 2, let count = Int32(words[0]),
                let cause = Cause(rawValue: String(words[1]))
            else { return nil }
            return Strike(
                item: LoopMonitor.Item(loop: String(parts[0]), key: String(parts[1])), cause: cause, count: Int(count))
        }
    }
}
