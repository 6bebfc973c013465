// The messages of Kubernetes' KMS v2 API (`k8s.io/kms/apis/v2`), and the stored form of a value whose data key a plugin
// has encrypted (`EncryptedObject`). The size limits are those of Kubernetes. No I/O.
import Objects
import Protobuf

/// A data key as encrypted by the plugin. It is stored with each value.
struct WrappedKey: Hashable, Sendable {
    /// How the data key encrypts.
    enum SourceType: Int, Sendable {
        /// The data key is the AES-GCM key itself.
        case key = 0
        /// The data key is a seed, from which HKDF derives a separate AES-GCM key for each value.
        case seed = 1
    }
    /// The ID of the plugin's key that encrypted the data key.
    var keyID = ""
    /// The encrypted data key (`encryptedDEKSource`).
    var source: [UInt8] = []
    var annotations: [String: [UInt8]] = [:]
    var sourceType = SourceType.seed

    static let sourceBytesMax = 1 << 10
    static let keyIDBytesMax = 1 << 10
    private static let annotationBytesMax = 32 << 10

    func validate() throws(EncryptionError) {
        if source.isEmpty { throw EncryptionError("encrypted DEK source is empty") }
        if source.count > Self.sourceBytesMax {
            throw EncryptionError(
                "encrypted DEK source is \(source.count) bytes, which exceeds the max size of \(Self.sourceBytesMax)")
        }
        try Self.validate(keyID: keyID)
        let bytes = annotations.reduce(0) { $0 + $1.key.utf8.count + $1.value.count }
        if bytes > Self.annotationBytesMax {
            throw EncryptionError(
                "total size of annotations is \(bytes), which exceeds the max size of \(Self.annotationBytesMax)")
        }
    }

    static func validate(keyID: String) throws(EncryptionError) {
        if keyID.isEmpty { throw EncryptionError("keyID is empty") }
        if keyID.utf8.count > keyIDBytesMax {
            throw EncryptionError("keyID is \(keyID.utf8.count) bytes, which exceeds the max size of \(keyIDBytesMax)")
        }
    }
}

/// A stored value: the wrapped data key and the data that it encrypts.
struct EncryptedObject: Sendable {
    var data: [UInt8] = []
    var key = WrappedKey()

    init(data: [UInt8], key: WrappedKey) { (self.data, self.key) = (data, key) }

    init(_ bytes: ArraySlice<UInt8>) throws(EncryptionError) {
        do throws(ProtobufError) { try read(bytes) } catch { throw EncryptionError("\(error)") }
        if data.isEmpty { throw EncryptionError("encrypted data is empty") }
        try key.validate()
    }

    private mutating func read(_ bytes: ArraySlice<UInt8>) throws(ProtobufError) {
        var reader = ProtobufReader(bytes)
        while try reader.next() {
            switch reader.field {
            case 1: data = try reader.byteArray()
            case 2: key.keyID = try reader.string()
            case 3: key.source = try reader.byteArray()
            case 4: try reader.readAnnotation(into: &key.annotations)
            case 5:
                let type = try reader.int()
                guard let sourceType = WrappedKey.SourceType(rawValue: type) else {
                    throw ProtobufError(message: "unknown encryptedDEKSourceType: \(type)")
                }
                key.sourceType = sourceType
            default: break
            }
        }
    }

    /// The protobuf encoding of the whole object. Annotations are sorted by name.
    var bytes: [UInt8] {
        var writer = ProtobufWriter(capacity: data.count + key.source.count + key.keyID.utf8.count + 32)
        writer.byteArray(1, data)
        writer.string(2, key.keyID)
        writer.byteArray(3, key.source)
        writer.annotations(4, key.annotations)
        writer.int(5, key.sourceType.rawValue)
        return writer.bytes
    }
}

extension ProtobufReader {
    /// Reads one entry of a protobuf `map<string, bytes>`.
    mutating func readAnnotation(into map: inout [String: [UInt8]]) throws(ProtobufError) {
        var entry = try message(), name = "", value: [UInt8] = []
        while try entry.next() {
            if entry.field == 1 { name = try entry.string() }
            if entry.field == 2 { value = try entry.byteArray() }
        }
        map[name] = value
    }
}

extension ProtobufWriter {
    /// Writes a protobuf `map<string, bytes>` as the field `number`.
    mutating func annotations(_ number: UInt32, _ map: [String: [UInt8]]) {
        for (name, value) in map.sorted(by: { $0.key < $1.key }) {
            message(number) {
                $0.field(1, string: name)
                $0.field(2, bytes: value)
            }
        }
    }
}
