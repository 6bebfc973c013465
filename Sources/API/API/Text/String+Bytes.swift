// Searches and splits outside text as the kernel and Go do: by bytes. To Swift, a slash with a combining accent is one
// Character and no slash, "\r\n" holds no "\n", and texts with different bytes can be equal.

extension StringProtocol where SubSequence == Substring {
    /// Splits at an ASCII character.
    package func split(
        byte: Unicode.Scalar, maxSplits: Int = .max, omittingEmptySubsequences: Bool = true
    ) -> [Substring] {
        self[...].utf8.split(
            separator: UInt8(ascii: byte), maxSplits: maxSplits, omittingEmptySubsequences: omittingEmptySubsequences
        ).map { Substring($0) }
    }

    package func contains(byte: Unicode.Scalar) -> Bool { self[...].utf8.contains(UInt8(ascii: byte)) }

    package func hasPrefix(bytes prefix: String) -> Bool { self[...].utf8.starts(with: prefix.utf8) }

    /// The parts between slashes, without empty ones.
    package var pathSteps: [String] { split(byte: "/").map { String($0) } }
}

/// A text that equals only the same bytes: for names that grant something.
package struct ExactText: Hashable, Sendable {
    private let text: String

    package init(_ text: String) { self.text = text }

    package static func == (left: ExactText, right: ExactText) -> Bool { left.text.utf8.elementsEqual(right.text.utf8) }
}
