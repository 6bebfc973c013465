// Random bytes in base64, for nonces such as the key of a WebSocket handshake.
import FoundationEssentials

/// `count` random bytes from the system, in base64.
package func randomBase64(bytes count: Int) -> String {
    var generator = SystemRandomNumberGenerator()
    return Data((0..<count).map { _ in UInt8.random(in: .min ... .max, using: &generator) }).base64EncodedString()
}
