// The `continue` token of a paginated list: the list's revision and the last key of the previous page. It is opaque to
// clients. It is not signed, because a forged token can read only what its user may list anyway.
import API
import KVCore
import NetPKI

struct ContinueToken: Sendable, Hashable {
    /// The revision at which the list continues; nil for the current one, which may be inconsistent with earlier pages.
    var revision: Revision?
    /// The last key of the previous page, without the list's prefix.
    var after: [UInt8]

    init(revision: Revision?, after: [UInt8]) {
        self.revision = revision
        self.after = after
    }

    init(decoding text: String) throws(StatusError) {
        guard let bytes = Self.decoded(text) else {
            throw Status.badRequest("invalid continue token: continue key is not valid: illegal base64 data")
        }
        do {
            let tree = try JSON.parse(bytes)
            guard tree["v"]?.string == "meta.k8s.io/v1", let number = tree["rv"]?.int,
                let start = tree["start"]?.string, start.utf8.last == 0
            else {
                throw Status.badRequest(
                    "invalid continue token: continue key is not valid: unrecognized encoded version")
            }
            revision = number > 0 ? Revision(number) : nil
            after = Array(start.utf8.dropLast())
        } catch let error as JSONError {
            throw Status.badRequest("invalid continue token: continue key is not valid: \(error.message)")
        } catch let error as StatusError {
            throw error
        } catch {
            throw Status.badRequest("invalid continue token")
        }
    }

    /// Decodes base64url with or without padding, as leniently as upstream.
    private static func decoded(_ text: String) -> [UInt8]? {
        var plain = String(text.map { $0 == "-" ? "+" : $0 == "_" ? "/" : $0 }.filter { $0 != "=" })
        while plain.utf8.count % 4 != 0 { plain += "=" }
        return Base64.bytes(plain)
    }

    var encoded: String {
        let tree: JSON = [
            "v": "meta.k8s.io/v1", "rv": .int(revision?.rawValue ?? -1),
            "start": .string(String(decoding: after, as: UTF8.self) + "\0")
        ]
        return Base64URL.encode(tree.serialized())
    }
}
