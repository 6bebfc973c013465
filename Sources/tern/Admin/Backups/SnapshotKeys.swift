// Collects the keys for decrypting a snapshot's values: this master's, and those in the backup, which may be older.
import KVCore
import NetPKI
import Objects

struct SnapshotKeys {
    private var keyRings: [KeyRing] = []

    /// Reads encryption configurations. Missing files are skipped.
    init(_ files: [String?]) throws {
        for file in files.compactMap({ $0 }) where PrivateFile.exists(file) {
            let text = Array(try PrivateFile.read(file).utf8)
            keyRings.append(KeyRing(try EncryptionConfiguration(text: text, file: file)))
        }
    }

    /// Returns the record with its value decrypted. Throws if no key decrypts it.
    func decrypted(_ record: KeyValue) throws(EncryptionError) -> KeyValue {
        guard record.isEncrypted else { return record }
        var lastError = EncryptionError("this machine has no keys for it: name the identity's directory with --pki-dir")
        for ring in keyRings {
            do throws(EncryptionError) {
                var plain = record
                plain.value = try ring.open(record.value, at: record.key)
                return plain
            } catch { lastError = error }
        }
        throw lastError
    }
}
