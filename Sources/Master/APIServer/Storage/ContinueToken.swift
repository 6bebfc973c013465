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
            // See `encoded` for the format.
            let json = try JSON.parse(bytes)
            guard json["v"]?.string == "meta.k8s.io/v1", let rawRevision = json["rv"]?.int,
                let start = json["start"]?.string, start.utf8.last == 0
            else {
                throw Status.badRequest(
                    "invalid continue token: continue key is not valid: unrecognized encoded version")
            }
            revision = rawRevision > 0 ? Revision(rawRevision) : nil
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
        var base64 = String(text.map { $0 == "-" ? "+" : $0 == "_" ? "/" : $0 }.filter { $0 != "=" })
        while base64.utf8.count % 4 != 0 { base64 += "=" }
        return Base64.bytes(base64)
    }

    var encoded: String {
        // As in kube-apiserver, `start` is the first key after the page: the last key plus a zero byte.
        let json: JSON = [
            "v": "meta.k8s.io/v1", "rv": .int(revision?.rawValue ?? -1),
            "start": .string(String(decoding: after, as: UTF8.self) + "\0")
        ]
        return Base64URL.encode(json.serialized())
    }
}
