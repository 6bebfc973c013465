// A master's endpoint for key rotation. It reports which keys the master uses, and accepts new key files from the
// master on which the operator runs `tern keys`. The files take effect at the next start. It must never accept files
// of another cluster, nor a key that it has replaced.
import API
import NIOCore
import NetPKI
import Operations

package struct KeyService: Sendable {
    package static let path = "/tern/keys"
    /// The user that may send files. Its certificate can be issued only with the `pki` directory.
    package static let sender = "system:tern-keys"
    /// The query parameter that names the one key which an upload changes.
    package static let keyParameter = "key"

    private let directory: String
    /// The keys that this process has used since it started.
    package let keysInUse: [ClusterKey: KeyFacts]
    /// Starts the program again. If nil, the operator must do it.
    private let restart: (@Sendable () -> Void)?

    package init(directory: String, restart: (@Sendable () -> Void)? = nil) throws(PKIError) {
        self.directory = directory
        self.restart = restart
        keysInUse = try KeyFiles(directory: directory).facts()
    }

    package static func isSender(_ certificate: ClientCertificate?) -> Bool {
        guard let certificate, certificate.isUser else { return false }
        return certificate.commonName == sender && certificate.organizations.contains("system:masters")
    }

    /// The answer to a GET. The keys of stored values are read anew, because they change without a restart.
    package func report() -> (status: Int, body: JSON) {
        do {
            let file = KeyFile.path(directory)
            let text = PrivateFile.exists(file) ? try PrivateFile.read(file) : ""
            return (200, MasterKeys(keysInUse, encryptionFile: text).tree)
        } catch { return (500, ["error": .string("\(error)")]) }
    }

    /// Writes the files of `key` into the `pki` directory, even if they have no key in common with this master's: that
    /// repairs a master with other keys.
    package func install(_ files: KeyFiles, of key: ClusterKey) throws {
        let facts = try files.facts()
        for each in [.cluster, key] {
            guard let new = facts[each], let old = keysInUse[each], new.sharesKey(with: old) || each != .cluster
            else { throw MasterError("this master trusts no key of the \(each.rawValue) identity that was sent") }
            if each == key, old.supersedes(new) {
                throw MasterError("this master has replaced a \(each.rawValue) key that was sent")
            }
        }
        try KeyFiles(directory: directory).taking(key, from: files).write(directory)
    }

    /// Handles a request with new key files and returns the response. The caller restarts the master after it has sent
    /// that response.
    package func handleUpload(_ body: ByteBuffer, of name: String?) -> (status: Int, body: JSON) {
        do {
            guard let key = name.flatMap({ ClusterKey(rawValue: $0) }) else {
                throw MasterError("'\(name ?? "")' is no key of the cluster")
            }
            try install(KeyFiles(try JSON.parse(Array(body.readableBytesView)).stringMap), of: key)
            return (200, ["restarts": .bool(restart != nil)])
        } catch { return (400, ["error": .string("\(error)")]) }
    }

    package func restartProcess() { restart?() }
}
