// Configurations and secrets are read as editors and shells save them.
import API
import Glibc
import Machine
import NetPKI
import Testing

@Suite struct SavedFileTests {
    /// The text in UTF-8 without and with a byte order mark, and in both forms of UTF-16.
    private func encodings(of text: String) -> [[UInt8]] {
        let units = Array(("\u{FEFF}" + text).utf16)
        return [
            Array(text.utf8), Array(("\u{FEFF}" + text).utf8), units.map(\.littleEndian).withUnsafeBytes { Array($0) },
            units.map(\.bigEndian).withUnsafeBytes { Array($0) }
        ]
    }

    private func withFile(_ bytes: [UInt8], _ body: (_ path: String) throws -> Void) throws {
        let file = try #require(tmpfile())
        defer { fclose(file) }
        try #require(write(fileno(file), bytes, bytes.count) == bytes.count)
        try body("/proc/self/fd/\(fileno(file))")
    }

    private func withPipe(_ bytes: [UInt8], _ body: (_ path: String) throws -> Void) throws {
        var ends: [Int32] = [0, 0]
        try #require(pipe(&ends) == 0)
        defer { close(ends[0]) }
        #expect(write(ends[1], bytes, bytes.count) == bytes.count)
        close(ends[1])
        try body("/proc/self/fd/\(ends[0])")
    }

    @Test func `a configuration reads alike in every encoding with a byte order mark`() throws {
        for bytes in encodings(of: "key: é😀\r\n") {
            try withFile(bytes) { path throws in #expect(try ConfigurationFile.read(path) == ["key": "é😀"]) }
            try withPipe(bytes) { path throws in #expect(try ConfigurationFile.read(path) == ["key": "é😀"]) }
        }
    }

    @Test func `a line that another program has appended in its own encoding does no harm`() throws {
        for bytes in encodings(of: "key: value\n") {
            for line in [[0x0A], Array("# caf".utf8) + [0xE9, 0x0A]] {
                try withFile(bytes + line) { path throws in
                    #expect(try SavedText.read(path).hasPrefix("key: value\n"))
                }
            }
        }
    }

    @Test func `an empty file is empty text, and one above the limit is refused`() throws {
        try withFile([]) { path throws in #expect(try SavedText.read(path) == "") }
        try withPipe([65, 66]) { path in #expect(throws: (any Error).self) { try SavedText.read(path, limit: 1) } }
    }

    @Test func `a configuration may have a comment in Latin-1, and come through a pipe`() throws {
        let bytes: [UInt8] = Array("# caf".utf8) + [0xE9] + Array("\nkey: value\n".utf8)
        try withFile(bytes) { path throws in #expect(try ConfigurationFile.read(path) == ["key": "value"]) }
        try withPipe(bytes) { path throws in #expect(try ConfigurationFile.read(path) == ["key": "value"]) }
    }

    @Test func `a secret reads alike in every encoding with a byte order mark, also through a pipe`() throws {
        for bytes in encodings(of: "token\r\nkey\r\n") {
            try withFile(bytes) { path throws in #expect(try SecretFile.words(path, 2) == ["token", "key"]) }
            try withPipe(bytes) { path throws in #expect(try SecretFile.words(path, 2) == ["token", "key"]) }
        }
    }

    @Test func `zero bytes after a secret are no part of it`() throws {
        for end in ["\0", "\0\n", "\0\0\0"] {
            try withPipe(Array("token\(end)".utf8)) { path throws in #expect(try SecretFile.words(path, 1) == ["token"])
            }
        }
    }
}
