// SHA-256 for names that other programs compute in the same way, such as those of VolumeAttachments and of volume
// directories.
import Crypto

package enum NameHash {
    /// The hash of a text in hexadecimal digits.
    package static func hex(_ text: String) -> String {
        SHA256.hash(data: Array(text.utf8)).map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }
}
