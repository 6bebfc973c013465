// A master's settings for encryption at rest, from `--encryption-provider-config` and related flags.

/// The flags of kube-apiserver.
package struct EncryptionSettings: Sendable {
    /// The configuration file; nil selects the cluster's default file in `pki`, if it exists.
    package var file: String?
    /// Whether `file` is read again when it changes; the cluster's own always is.
    package var isReread = false
    /// Whether a master serves although it lacks keys of stored values.
    package var acceptsUnreadable = false

    package init(file: String? = nil, isReread: Bool = false, acceptsUnreadable: Bool = false) {
        self.file = file
        self.isReread = isReread
        self.acceptsUnreadable = acceptsUnreadable
    }
}
