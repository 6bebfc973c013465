// Finds the account that writes the most bytes, and its most written object. It samples the writes by their size, so a
// small write costs one addition, and memory does not grow with accounts or objects. No I/O.

package struct HeavyWriters: Sendable {
    /// An account's writes to one object, which is named as in `configmaps shop/prices`.
    package struct Writer: Hashable, Sendable {
        package let account: String
        package let object: String

        package init(account: String, object: String) { (self.account, self.object) = (account, object) }
    }

    private static let bytesPerSample: Int = 64 << 10
    private static let samplesMax: Int = 512
    /// A smaller amount explains no finding, whose cause then is a client of the store itself, or long past.
    private static let bytesMin: Int = 2 << 20
    /// Older writes do not count.
    private static let memory: Duration = .seconds(600)

    /// The write that completes `bytesPerSample` stands for all writes since the last sample.
    private var samples: [(writer: Writer, bytes: Int, at: Duration)] = []
    private var unsampledBytes: Int = 0

    package init() {}

    /// `now` is the time of a steady clock.
    package mutating func record(bytes: Int, now: @autoclosure () -> Duration, by writer: @autoclosure () -> Writer) {
        unsampledBytes += bytes
        guard unsampledBytes >= Self.bytesPerSample else { return }
        if samples.count >= Self.samplesMax { samples.removeFirst(Self.samplesMax / 4) }
        samples.append((writer(), unsampledBytes, now()))
        unsampledBytes = 0
    }

    /// The account that has lately written most, and about how many bytes; nil if hardly anything was written.
    package func heaviest(now: Duration) -> (writer: Writer, bytes: Int)? {
        var accounts: [String: [String: Int]] = [:]
        for sample in samples where now - sample.at < Self.memory {
            accounts[sample.writer.account, default: [:]][sample.writer.object, default: 0] += sample.bytes
        }
        func largest(_ sizes: [String: Int]) -> (key: String, value: Int)? {
            sizes.max { ($0.value, $1.key) < ($1.value, $0.key) }
        }
        guard let account = largest(accounts.mapValues { $0.values.reduce(0, +) }),
            account.value >= Self.bytesMin, let object = largest(accounts[account.key] ?? [:])
        else { return nil }
        return (Writer(account: account.key, object: object.key), account.value)
    }
}
