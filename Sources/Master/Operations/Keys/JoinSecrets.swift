// Resolves the secrets of `tern join` and `tern worker`. They come from arguments (visible to every user of the
// machine), from files or from standard input. The caller does the reading.

/// Why the secrets cannot be used.
package struct JoinSecretError: Error, Sendable, Hashable, CustomStringConvertible {
    package var description: String
}

package struct JoinSecrets: Sendable, Hashable {
    package var token: String?
    /// The key with which a joining master decrypts the cluster's identity.
    package var identityKey: String?

    /// `read` returns the first words of a file. If both secrets come from one file, the token is the first word.
    package init(
        token: String?, tokenFile: String?, identityKey: String?, identityKeyFile: String?,
        read: (_ file: String, _ words: Int) throws -> [String]
    ) throws {
        if token != nil && tokenFile != nil { throw Self.conflictError("--token") }
        if identityKey != nil && identityKeyFile != nil { throw Self.conflictError("--identity-key") }
        self.token = token
        self.identityKey = identityKey
        if let tokenFile, tokenFile == identityKeyFile {
            let words = try read(tokenFile, 2)
            guard words.count == 2 else {
                throw JoinSecretError(description: "\(tokenFile) must have the token, then the identity key")
            }
            (self.token, self.identityKey) = (words[0], words[1])
            return
        }
        if let tokenFile { self.token = try Self.firstWord(read(tokenFile, 1), tokenFile, "token") }
        if let identityKeyFile {
            self.identityKey = try Self.firstWord(read(identityKeyFile, 1), identityKeyFile, "identity key")
        }
    }

    private static func conflictError(_ flag: String) -> JoinSecretError {
        JoinSecretError(description: "\(flag) and \(flag)-file exclude each other")
    }

    private static func firstWord(
        _ words: [String], _ file: String, _ secretName: String
    ) throws(JoinSecretError) -> String {
        guard let word = words.first else { throw JoinSecretError(description: "\(file) has no \(secretName)") }
        return word
    }
}
