// Reads configuration files in YAML or JSON, encoded as UTF-8 or UTF-16.
import API
import Worker

enum ConfigurationFile {
    static func read(_ path: String) throws -> JSON {
        let bytes = try Files.read(path)
        // UTF-16 is recognized by its byte order mark, little- or big-endian.
        let isUTF16 = bytes.starts(with: [0xFF, 0xFE]) || bytes.starts(with: [0xFE, 0xFF])
        // Replaces invalid UTF-8 instead of failing, so that comments in a legacy encoding do no harm.
        return try YAML.parse(isUTF16 ? bytes : Array(String(decoding: bytes, as: UTF8.self).utf8))
    }
}
