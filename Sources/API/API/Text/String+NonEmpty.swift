// Turns empty strings into nil, because fields of objects often use them for a missing value.

extension String {
    /// The string, or nil if it is empty.
    package var nonEmpty: String? { isEmpty ? nil : self }
}
