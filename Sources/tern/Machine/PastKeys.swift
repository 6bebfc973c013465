// Collects the keys for decrypting a snapshot's values: this master's, and those in the backup, which may be older.
import API
import KVCore
import Master
import NetPKI
import Objects
import Operations

struct PastKeys {
    private var rings: [KeyRing] = []

    /// Reads encryption configurations. Missing files are skipped.
    init(_ files: [String?]) throws {
        for file in files.compactMap({ $0 }) where PrivateFile.exists(file) {
            let text = Array(try PrivateFile.read(file).utf8)
            rings.append(KeyRing(try EncryptionConfiguration(text: text, file: file)))
        }
    }

    /// Throws when no key decrypts the value.
    func opened(_ record: KeyValue) throws(EncryptionError) -> KeyValue {
        guard record.isEncrypted else { return record }
        var problem = EncryptionError("this machine has no keys for it: name the identity's directory with --pki-dir")
        for ring in rings {
            do throws(EncryptionError) {
                var opened = record
                opened.value = try ring.open(record.value, at: record.key)
                return opened
            } catch { problem = error }
        }
        throw problem
    }
}
