// Splits paths as the kernel does: at bytes. To Swift, a slash with a combining accent is one Character and no slash.

extension String {
    /// The parts between slashes, without empty ones.
    package var pathSteps: [String] {
        utf8.split(separator: UInt8(ascii: "/")).map { String(decoding: $0, as: UTF8.self) }
    }
}
