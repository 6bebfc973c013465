// The files of the `pki` directory in memory, and the changes that each step of a key rotation makes to them. Each of
// the three steps is idempotent and may be interrupted between any two files, because a key finds its own certificate
// (`CertificateAuthority`). It must never drop the last key that other machines trust.
import NetPKI
import Operations

package struct KeyFiles: Sendable, Hashable {
    /// The file with the public keys whose tokens are accepted.
    static let tokenKeysFile = "sa.pub"
    /// The cross-signed certificates that chain the cluster's CA to earlier CAs; see `CertificateAuthority.bridge`.
    static let bridgesFile = "ca-bridge.crt"
    /// The number of earlier CAs that stay cross-signed. A client that trusts only an older one needs the new CA file.
    static let bridgesMax = 3
    /// The number of replaced keys of each kind whose fingerprints are kept.
    static let replacedMax = 32

    /// The contents of the files by name. A file that does not exist has no entry.
    package private(set) var contents: [String: String] = [:]

    /// Reads the files that exist. `SealedIdentity` lists the names of all files of a `pki` directory.
    package init(directory: String) throws(PKIError) {
        for name in SealedIdentity.files + SealedIdentity.optionalFiles where PrivateFile.exists("\(directory)/\(name)")
        {
            contents[name] = try PrivateFile.read("\(directory)/\(name)")
        }
    }

    /// Takes the known files from `contents`, and ignores other names.
    package init(_ contents: [String: String]) {
        for name in SealedIdentity.files + SealedIdentity.optionalFiles { self.contents[name] = contents[name] }
    }

    /// The content of a file. An empty string stands for a missing file, so assigning one removes the file.
    private subscript(name: String) -> String {
        get { contents[name] ?? "" }
        set { contents[name] = newValue.isEmpty ? nil : newValue }
    }

    /// The changed files in a safe write order: new keys, certificates, signing keys, and finally deletions. The
    /// directory is valid after each write. The keys for encryption at rest are excluded: `tern encryption` changes
    /// those, and they may differ between masters for a while.
    package func changes(since current: KeyFiles) -> [String] {
        let changed = (SealedIdentity.optionalFiles + SealedIdentity.files).filter {
            $0 != SealedIdentity.keyFile && current[$0] != self[$0]
        }
        func rank(_ name: String) -> Int {
            if self[name].isEmpty { return 3 }  // a deletion
            if name.hasSuffix(".next.key") { return 0 }  // a new key
            return name.hasSuffix(".key") ? 2 : 1  // a signing key, or else a certificate or public key
        }
        return (0...3).flatMap { phase in changed.filter { rank($0) == phase } }
    }

    /// These files, with those of one key taken from `other`.
    package func taking(_ key: ClusterKey, from other: KeyFiles) -> KeyFiles {
        var result = self
        for name in SealedIdentity.files + SealedIdentity.optionalFiles
        where name.hasPrefix("\(key.file).") || (key == .cluster && name == Self.bridgesFile) {
            result[name] = other[name]
        }
        return result
    }

    package func write(_ directory: String) throws(PKIError) {
        for name in changes(since: try KeyFiles(directory: directory)) {
            let path = "\(directory)/\(name)"
            if self[name].isEmpty {
                try PrivateFile.remove(path)
            } else {
                let isPublic = name.hasSuffix(".crt") || name.hasSuffix(".pub")
                try PrivateFile.write(self[name], to: path, mode: isPublic ? 0o644 : 0o600)
            }
        }
    }

    // MARK: - Rotation state

    /// Returns the rotation state of each cluster key. Throws if files are missing or do not match each other.
    package func facts() throws(PKIError) -> [ClusterKey: KeyFacts] {
        var facts: [ClusterKey: KeyFacts] = [:]
        for key in ClusterKey.allCases { facts[key] = try self.facts(key) }
        return facts
    }

    /// The rotation state of one key. A CA is identified by its certificate's fingerprint, a token key by its key ID.
    package func facts(_ key: ClusterKey) throws(PKIError) -> KeyFacts {
        var next: String?
        let signer: String, trusted: [String]
        if key == .serviceAccounts {
            signer = try ServiceAccountKey(pem: self[ClusterIdentity.completionMarkerFile]).keyID
            trusted = try trustedTokenKeys().map(\.keyID)
            if let pem = nextKey(key) { next = try ServiceAccountKey(pem: pem).keyID }
        } else {
            signer = try ClientCertificate(pem: try authority(key).ownPEM).fingerprintSHA256
            trusted = try Self.fingerprints(self["\(key.file).crt"])
            if let pem = nextKey(key), let authority = try nextAuthority(key, pem) {
                next = try ClientCertificate(pem: authority.ownPEM).fingerprintSHA256
            }
        }
        // Ignore a next key that an interrupted step left behind: one that already signs or is not trusted.
        if let candidate = next, candidate == signer || !trusted.contains(candidate) { next = nil }
        let replaced = self["\(key.file).replaced"].split(separator: "\n").map(String.init)
        return KeyFacts(signer: signer, trusted: trusted, next: next, replaced: replaced)
    }

    /// What a master with these files reports.
    package func masterKeys() throws(PKIError) -> MasterKeys {
        MasterKeys(try facts(), encryptionFile: self[SealedIdentity.keyFile])
    }

    /// Whether Tern can rotate this key. It cannot if another CA signed it; the further certificates in its file are
    /// then its chain, not an unfinished rotation.
    package func isReplaceable(_ key: ClusterKey) throws(PKIError) -> Bool {
        if key == .serviceAccounts { return true }
        return try authority(key).isSelfSigned
    }

    /// The fingerprints of all certificates in a PEM text.
    package static func fingerprints(_ pem: String) throws(PKIError) -> [String] {
        var result: [String] = []
        for der in try pemCertificates(pem) { result.append(try ClientCertificate(der: der).fingerprintSHA256) }
        return result
    }

    /// The public keys whose tokens are accepted, the signing one first. `completionMarkerFile` is `sa.key`, the
    /// private key that signs service account tokens.
    private func trustedTokenKeys() throws(PKIError) -> [ServiceAccountPublicKey] {
        let own = try ServiceAccountKey(pem: self[ClusterIdentity.completionMarkerFile]).publicKey
        let others = self[Self.tokenKeysFile]
        return try [own] + (others.isEmpty ? [] : ServiceAccountPublicKey.all(pem: others).filter { $0 != own })
    }

    /// The CA that signs now. Its `certificatePEM` has all certificates of the `.crt` file; `ownPEM` has only its own.
    private func authority(_ key: ClusterKey) throws(PKIError) -> CertificateAuthority {
        try CertificateAuthority(certificatePEM: self["\(key.file).crt"], keyPEM: self["\(key.file).key"])
    }

    /// The private key that `prepare` created and that does not sign yet, as PEM.
    private func nextKey(_ key: ClusterKey) -> String? { contents["\(key.file).next.key"] }

    /// The CA that has the private key `pem`; nil if its certificate is not among the trusted ones.
    private func nextAuthority(_ key: ClusterKey, _ pem: String) throws(PKIError) -> CertificateAuthority? {
        do throws(PKIError) {
            return try CertificateAuthority(certificatePEM: self["\(key.file).crt"], keyPEM: pem)
        } catch {
            if error == CertificateAuthority.keyMismatch { return nil }
            throw error
        }
    }

    /// Adds a final newline if it is missing, as it may be in a file that an operator supplied.
    private static func withFinalNewline(_ text: String) -> String { text.hasSuffix("\n") ? text : text + "\n" }

    /// Signs each expired CA again with its own key. Returns the names of the changed files.
    package mutating func extendExpired(now: Int64 = wallClockSeconds()) throws(PKIError) -> [String] {
        var names: [String] = []
        for key in ClusterKey.allCases where key != .serviceAccounts {
            guard try ClientCertificate(pem: try authority(key).ownPEM).notAfter < now else { continue }
            self["\(key.file).crt"] = try authority(key).extendedPEM(now: now)
            names.append("\(key.file).crt")
        }
        return names
    }

    // MARK: - The three steps

    /// Step 1: creates a new key and adds it to the trusted keys. `now` becomes part of the new CA's name.
    package mutating func prepare(_ key: ClusterKey, now: Int64 = wallClockSeconds()) throws(PKIError) {
        guard key != .serviceAccounts else {
            let created = try ServiceAccountKey.make()
            self[Self.tokenKeysFile] = try trustedTokenKeys().map(\.pem).joined() + created.publicKey.pem
            self["sa.next.key"] = created.pem
            return
        }
        let created = try CertificateAuthority.make(commonName: "tern-\(key.file)@\(now)", now: now)
        self["\(key.file).crt"] = Self.withFinalNewline(try authority(key).certificatePEM) + created.certificatePEM
        self["\(key.file).next.key"] = created.keyPEM
    }

    /// Step 2: makes the new key the signing key. The old key stays trusted.
    package mutating func use(_ key: ClusterKey) throws(PKIError) {
        guard let pem = nextKey(key) else { return }
        if key != .serviceAccounts {
            let current = try authority(key)
            guard let next = try nextAuthority(key, pem) else { throw CertificateAuthority.keyMismatch }
            self["\(key.file).crt"] = next.certificatePEM
            if key == .cluster {
                let earlierBridges = PEMBlock.all(in: self[Self.bridgesFile]).prefix(Self.bridgesMax - 1)
                self[Self.bridgesFile] = try next.bridge(from: current) + earlierBridges.map(\.text).joined()
            }
        }
        self["\(key.file).key"] = pem
        self["\(key.file).next.key"] = ""
    }

    /// Step 3: removes all keys except the signing key, so that only that key is trusted. Their fingerprints stay, so
    /// that a master with outdated files cannot bring them back.
    package mutating func removeOtherKeys(_ key: ClusterKey) throws(PKIError) {
        let before = try facts(key)
        let replaced = before.replaced + before.trusted.filter { !before.replaced.contains($0) }
        self["\(key.file).replaced"] =
            replaced.filter { $0 != before.signer }.suffix(Self.replacedMax).map { $0 + "\n" }.joined()
        self["\(key.file).next.key"] = ""
        if key == .serviceAccounts {
            self[Self.tokenKeysFile] = ""
        } else {
            self["\(key.file).crt"] = try authority(key).ownPEM
        }
    }
}
