// Creates the CAs and keys of a new cluster. The files are written to a staging directory and moved into place once all
// exist, so an interrupted master resumes at its next start. It must never create a second key for a cluster that
// already has one.
import Glibc
import NetPKI
import System

struct IdentityDirectory {
    var path: String

    private static let authorities = [
        ("ca", "tern-ca"), ("store-ca", "tern-store-ca"), ("front-proxy-ca", "tern-front-proxy-ca")
    ]
    /// The staging directory.
    private var waiting: String { "\(path)/new" }
    private var last: String { "\(path)/\(ClusterIdentity.lastFile)" }

    /// Creates the missing files. An existing `ca.key` is the operator's own CA and is kept.
    func complete() throws(PKIError) {
        if PrivateFile.exists(last) { return }
        let held = lock()
        defer { if held >= 0 { close(held) } }
        if PrivateFile.exists(last) { return }
        if !PrivateFile.exists("\(waiting)/\(ClusterIdentity.lastFile)") {
            try checkWholeness()
            try make()
        }
        try settle()
    }

    /// Rejects an incomplete copy of the directory. Otherwise this master would create its own key, whose tokens the
    /// others refuse.
    private func checkWholeness() throws(PKIError) {
        let made = ["store-ca.key", "front-proxy-ca.key"].filter { PrivateFile.exists("\(path)/\($0)") }
        guard !made.isEmpty else { return }
        throw .malformed(
            """
            the identity in \(path) is incomplete: \(ClusterIdentity.lastFile) is missing. Copy the whole directory \
            from a master that runs; on the first master of a new cluster, remove \(made.joined(separator: ", ")) and \
            start it again
            """)
    }

    private func make() throws(PKIError) {
        guard mkdir(waiting, 0o700) == 0 || errno == EEXIST else { throw .file(path: waiting, errno: errno) }
        for (name, commonName) in Self.authorities where !PrivateFile.exists("\(path)/\(name).key") {
            let made = try CertificateAuthority.make(commonName: commonName)
            try PrivateFile.write(made.certificatePEM, to: "\(waiting)/\(name).crt", mode: 0o644)
            try PrivateFile.write(made.keyPEM, to: "\(waiting)/\(name).key")
        }
        if !PrivateFile.exists(KeyFile.path(path)) { try KeyFile.make(in: waiting) }
        try PrivateFile.write(try ServiceAccountKey.make().pem, to: "\(waiting)/\(ClusterIdentity.lastFile)")
    }

    /// Moves the staged files into place, each certificate before its key. A CA whose key already exists was supplied
    /// by the operator and is kept.
    private func settle() throws(PKIError) {
        for (name, _) in Self.authorities where !PrivateFile.exists("\(path)/\(name).key") {
            let certificate = "\(waiting)/\(name).crt"
            if PrivateFile.exists(certificate) { try PrivateFile.move(certificate, to: "\(path)/\(name).crt") }
            try PrivateFile.move("\(waiting)/\(name).key", to: "\(path)/\(name).key")
        }
        if PrivateFile.exists(KeyFile.path(waiting)) && !PrivateFile.exists(KeyFile.path(path)) {
            try PrivateFile.move(KeyFile.path(waiting), to: KeyFile.path(path))
        }
        try PrivateFile.move("\(waiting)/\(ClusterIdentity.lastFile)", to: last)
        // Delete the leftovers, which are partial files from interrupted writes and CAs that were not needed.
        for name in Files.names(in: waiting) { try PrivateFile.remove("\(waiting)/\(name)") }
        rmdir(waiting)
    }

    /// Locks the directory until the returned descriptor is closed. Returns -1 if there is no lock file, as in a
    /// read-only directory.
    private func lock() -> Int32 {
        let file = open("\(path)/lock", O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        if file >= 0 { while flock(file, LOCK_EX) < 0 && errno == EINTR {} }
        return file
    }
}
