// Creates the CAs and keys of a new cluster. The files are written to a staging directory and moved into place once all
// exist, so an interrupted master resumes at its next start. It must never create a second key for a cluster that
// already has one.
import Glibc
import NetPKI
import System

struct IdentityDirectory {
    var path: String

    /// The base file name and the common name of each CA.
    fileprivate static let authorities = [
        ("ca", "tern-ca"), ("store-ca", "tern-store-ca"), ("front-proxy-ca", "tern-front-proxy-ca")
    ]
    private var stagingDirectory: String { "\(path)/new" }
    /// The path of `sa.key`, the key that signs service account tokens.
    /// The file whose presence marks a complete directory.
    private var markerPath: String { "\(path)/\(ClusterIdentity.completionMarkerFile)" }

    /// Creates the missing files. An existing `ca.key` is the operator's own CA and is kept.
    func createMissingFiles() throws(PKIError) {
        if PrivateFile.exists(markerPath) { return }
        let lockDescriptor = lock()
        defer { if lockDescriptor >= 0 { close(lockDescriptor) } }
        // Another master may have finished while this one waited for the lock.
        if PrivateFile.exists(markerPath) { return }
        if !PrivateFile.exists("\(stagingDirectory)/\(ClusterIdentity.completionMarkerFile)") {
            try rejectPartialCopy()
            try stageFiles()
        }
        try moveIntoPlace()
    }

    /// Rejects an incomplete copy of the directory. Otherwise this master would create its own key, whose tokens the
    /// others refuse.
    private func rejectPartialCopy() throws(PKIError) {
        let existingKeys = ["store-ca.key", "front-proxy-ca.key"].filter { PrivateFile.exists("\(path)/\($0)") }
        guard !existingKeys.isEmpty else { return }
        throw .malformed(
            """
            the identity in \(path) is incomplete: \(ClusterIdentity.completionMarkerFile) is missing. Copy the whole directory \
            from a master that runs; on the first master of a new cluster, remove \
            \(existingKeys.joined(separator: ", ")) and start it again
            """)
    }

    /// Writes new CAs, the encryption configuration (`KeyFile`) and, last, the token key to the staging directory.
    private func stageFiles() throws(PKIError) {
        guard mkdir(stagingDirectory, 0o700) == 0 || errno == EEXIST else {
            throw .file(path: stagingDirectory, errno: errno)
        }
        for (name, commonName) in Self.authorities where !PrivateFile.exists("\(path)/\(name).key") {
            let authority = try CertificateAuthority.make(commonName: commonName)
            try PrivateFile.write(authority.certificatePEM, to: "\(stagingDirectory)/\(name).crt", mode: 0o644)
            try PrivateFile.write(authority.keyPEM, to: "\(stagingDirectory)/\(name).key")
        }
        if !PrivateFile.exists(KeyFile.path(path)) { try KeyFile.make(in: stagingDirectory) }
        try PrivateFile.write(
            try ServiceAccountKey.make().pem, to: "\(stagingDirectory)/\(ClusterIdentity.completionMarkerFile)")
    }

    /// Moves the staged files into place, each certificate before its key. A CA whose key already exists was supplied
    /// by the operator and is kept.
    private func moveIntoPlace() throws(PKIError) {
        for (name, _) in Self.authorities where !PrivateFile.exists("\(path)/\(name).key") {
            let certificate = "\(stagingDirectory)/\(name).crt"
            if PrivateFile.exists(certificate) { try PrivateFile.move(certificate, to: "\(path)/\(name).crt") }
            try PrivateFile.move("\(stagingDirectory)/\(name).key", to: "\(path)/\(name).key")
        }
        if PrivateFile.exists(KeyFile.path(stagingDirectory)) && !PrivateFile.exists(KeyFile.path(path)) {
            try PrivateFile.move(KeyFile.path(stagingDirectory), to: KeyFile.path(path))
        }
        try PrivateFile.move("\(stagingDirectory)/\(ClusterIdentity.completionMarkerFile)", to: markerPath)
        // Delete the leftovers, which are partial files from interrupted writes and CAs that were not needed.
        for name in Files.names(in: stagingDirectory) { try PrivateFile.remove("\(stagingDirectory)/\(name)") }
        rmdir(stagingDirectory)
    }

    /// Locks the directory until the returned descriptor is closed. Returns -1 if there is no lock file, as in a
    /// read-only directory.
    private func lock() -> Int32 {
        let file = open("\(path)/lock", O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        if file >= 0 { while flock(file, LOCK_EX) < 0 && errno == EINTR {} }
        return file
    }
}

extension ClusterIdentity {
    /// Writes the identity of a test's server: new CAs, the test's key for tokens, and no key for encryption.
    package static func writeDisposable(to path: String, tokenKeyPEM: String) throws {
        try Files.makeDirectory(path, mode: 0o700)
        for (name, commonName) in IdentityDirectory.authorities where !Files.exists("\(path)/\(name).key") {
            let authority = try CertificateAuthority.make(commonName: commonName)
            try Files.write(authority.certificatePEM, to: "\(path)/\(name).crt")
            try Files.write(authority.keyPEM, to: "\(path)/\(name).key", mode: 0o600)
        }
        try Files.write(tokenKeyPEM, to: "\(path)/\(completionMarkerFile)", mode: 0o600)
    }
}
