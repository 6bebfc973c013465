// A master may not change the network, so it writes this offer to a file for `tern address`. No I/O.
import API

package struct AddressOffer: Hashable, Sendable {
    package static let file: String = "api-address"

    package let address: IPAddress
    /// Until when the master can serve, in monotonic milliseconds.
    package let end: Int

    package init(_ address: IPAddress, end: Int) { (self.address, self.end) = (address, end) }

    package init?(text: String) {
        let words: [Substring] = text.split(separator: " ")
        guard words.count == 2, let address = IPAddress(words[0]), let end = Int(words[1]) else { return nil }
        self.init(address, end: end)
    }

    package var text: String { "\(address) \(end)" }
}
