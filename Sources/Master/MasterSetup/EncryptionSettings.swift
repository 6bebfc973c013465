// A master's settings for encryption at rest, from `--encryption-provider-config` and related flags.

/// The equivalents of kube-apiserver's encryption flags.
package struct EncryptionSettings: Sendable {
    /// The configuration file; nil selects the cluster's default file in `pki`, if it exists.
    package var file: String?
    /// Whether `file` is reloaded when it changes. The cluster's default file is always reloaded.
    package var reloadsAutomatically = false
    /// Whether the master serves requests even if it lacks the keys of some stored values.
    package var acceptsUnreadable = false

    package init(file: String? = nil, reloadsAutomatically: Bool = false, acceptsUnreadable: Bool = false) {
        self.file = file
        self.reloadsAutomatically = reloadsAutomatically
        self.acceptsUnreadable = acceptsUnreadable
    }
}
