// The flags of `tern master` for encryption at rest. The `--encryption-provider-config` flags are kube-apiserver's.
import ArgumentParser
import MasterSetup

struct EncryptionArguments: ParsableArguments {
    @Option(
        help: """
            An EncryptionConfiguration as kube-apiserver reads it: which resources are encrypted in the store, with \
            which keys. [default: encryption.yaml in --pki-dir, which new clusters have]
            """)
    var encryptionProviderConfig: String?
    @Option(help: "Whether that file is read again when it changes.")
    var encryptionProviderConfigAutomaticReload = false

    @Flag(
        help: """
            Serve even if the keys of some stored values are missing, so that an administrator can delete those \
            values.
            """)
    var acceptUnreadableValues = false

    func validate() throws {
        guard encryptionProviderConfig != nil || !encryptionProviderConfigAutomaticReload else {
            throw ValidationError(
                "--encryption-provider-config-automatic-reload must be set with --encryption-provider-config")
        }
    }

    var settings: EncryptionSettings {
        EncryptionSettings(
            file: encryptionProviderConfig, reloadsAutomatically: encryptionProviderConfigAutomaticReload,
            acceptsUnreadable: acceptUnreadableValues)
    }
}
