// A master's endpoint for key rotation. It reports which keys the master uses, and accepts new key files from the
// master on which the operator runs `tern keys`. The files take effect at the next start. It must never accept files
// that would cut this master off from the others.
import API
import NIOCore
import NetPKI
import Operations

package struct KeyService: Sendable {
    package static let path = "/tern/keys"
    /// The user that may send files. Its certificate can be issued only with the `pki` directory.
    package static let sender = "system:tern-keys"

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

    static func isSender(_ certificate: ClientCertificate?) -> Bool {
        guard let certificate, certificate.isUser else { return false }
        return certificate.commonName == sender && certificate.organizations.contains("system:masters")
    }

    /// Writes the files into the `pki` directory. Throws unless, for each cluster key, the new files trust at least one
    /// key that this process trusts.
    package func install(_ files: KeyFiles) throws {
        let facts = try files.facts()
        for key in ClusterKey.allCases {
            guard let new = facts[key], let old = keysInUse[key], !Set(new.trusted).isDisjoint(with: old.trusted) else {
                throw MasterError("this master trusts no key of the \(key.rawValue) identity that was sent")
            }
        }
        try files.write(directory)
    }

    /// Handles a request with new key files and returns the response. The caller restarts the master after it has sent
    /// that response.
    func handleUpload(_ body: ByteBuffer) -> (status: Int, body: JSON) {
        do {
            try install(KeyFiles(try JSON.parse(Array(body.readableBytesView)).stringMap))
            return (200, ["restarts": .bool(restart != nil)])
        } catch { return (400, ["error": .string("\(error)")]) }
    }

    func restartProcess() { restart?() }
}
