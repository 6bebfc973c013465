// Compares and searches the text of header fields in its buffer, which is several times faster than through `utf8`.
import Glibc

extension String {
    /// Whether both texts have the same bytes. `==` also accepts another Unicode form of the same text.
    func hasSameBytes(as other: String) -> Bool {
        guard utf8.count == other.utf8.count else { return false }
        var (left, right): (String, String) = (self, other)
        return left.withUTF8 { left in
            right.withUTF8 { right in
                guard let leftStart = left.baseAddress, let rightStart = right.baseAddress else { return true }
                return memcmp(leftStart, rightStart, left.count) == 0
            }
        }
    }

    @inlinable
    package func containsByte(where isWanted: (UInt8) -> Bool) -> Bool {
        var text: String = self
        return text.withUTF8 { $0.contains(where: isWanted) }
    }
}
