// Character classes of regular expressions: ranges and Unicode categories.

struct ScalarSet: Sendable {
    private var ranges: [ClosedRange<UInt32>] = []
    private var categories: [String] = []
    /// Nested classes, such as `\d` inside brackets.
    private var nestedSets: [ScalarSet] = []
    var isNegated = false
    var ignoresCase = false
    /// One bit for each ASCII character, for fast look-ups: 0 to 63 in `low`, 64 to 127 in `high`.
    private var asciiBitmap: (low: UInt64, high: UInt64) = (0, 0)

    init(_ ranges: [ClosedRange<UInt32>] = [], isNegated: Bool = false) {
        self.ranges = ranges
        self.isNegated = isNegated
        buildBitmap()
    }

    // `\d` is `[0-9]`, `\s` is `[\t\n\f\r ]`, and `\w` is `[0-9A-Z_a-z]`.
    static let digit = ScalarSet([48...57])
    static let space = ScalarSet([9...10, 12...13, 32...32])
    static let word = ScalarSet([48...57, 65...90, 95...95, 97...122])

    mutating func add(_ range: ClosedRange<UInt32>) { ranges.append(range) }
    mutating func add(_ set: ScalarSet) { nestedSets.append(set) }
    mutating func add(category: String) { categories.append(category) }

    /// Builds the ASCII bitmap. Call it when the set is complete.
    mutating func buildBitmap() {
        asciiBitmap = (0, 0)
        for value in UInt32(0)..<128 {
            guard let scalar = Unicode.Scalar(value), containsWithoutBitmap(scalar) else { continue }
            if value < 64 { asciiBitmap.low |= 1 << UInt64(value) } else { asciiBitmap.high |= 1 << UInt64(value - 64) }
        }
    }

    func contains(_ scalar: Unicode.Scalar) -> Bool {
        let value = scalar.value
        if value < 64 { return (asciiBitmap.low >> UInt64(value)) & 1 == 1 }
        if value < 128 { return (asciiBitmap.high >> UInt64(value - 64)) & 1 == 1 }
        return containsWithoutBitmap(scalar)
    }

    private func containsWithoutBitmap(_ scalar: Unicode.Scalar) -> Bool {
        var isMember = isListed(scalar)
        if !isMember, ignoresCase { isMember = Self.otherCases(scalar).contains(where: isListed) }
        return isMember != isNegated
    }

    /// Whether a range, nested class or category has the character, regardless of `isNegated` and `ignoresCase`.
    private func isListed(_ scalar: Unicode.Scalar) -> Bool {
        ranges.contains { $0.contains(scalar.value) } || nestedSets.contains { $0.contains(scalar) }
            || categories.contains { Self.isInCategory(scalar, $0) }
    }

    /// The lowercase and uppercase forms that differ from `scalar` and are single characters.
    static func otherCases(_ scalar: Unicode.Scalar) -> [Unicode.Scalar] {
        // The uppercase form of the dotless i is `I`, but case folding keeps them apart.
        if scalar == "\u{131}" { return [] }
        return [scalar.properties.lowercaseMapping, scalar.properties.uppercaseMapping].compactMap { text in
            text.unicodeScalars.count == 1 ? text.unicodeScalars.first : nil
        }.filter { $0 != scalar }
    }

    private static func isInCategory(_ scalar: Unicode.Scalar, _ category: String) -> Bool {
        category == "Any" || abbreviations(scalar.properties.generalCategory).contains(category)
    }

    static let categoryNames: Set<String> = [
        "Any", "L", "Lu", "Ll", "Lt", "Lm", "Lo", "M", "Mn", "Mc", "Me", "N", "Nd", "Nl", "No", "P", "Pc", "Pd", "Ps",
        "Pe", "Pi", "Pf", "Po", "S", "Sm", "Sc", "Sk", "So", "Z", "Zs", "Zl", "Zp", "C", "Cc", "Cf", "Co", "Cs"
    ]

    /// The two-letter name of a category and the one-letter name of its group: `Lu` and `L`.
    private static func abbreviations(_ category: Unicode.GeneralCategory) -> [String] {
        let name =
            switch category {
            case .uppercaseLetter: "Lu"
            case .lowercaseLetter: "Ll"
            case .titlecaseLetter: "Lt"
            case .modifierLetter: "Lm"
            case .otherLetter: "Lo"
            case .nonspacingMark: "Mn"
            case .spacingMark: "Mc"
            case .enclosingMark: "Me"
            case .decimalNumber: "Nd"
            case .letterNumber: "Nl"
            case .otherNumber: "No"
            case .connectorPunctuation: "Pc"
            case .dashPunctuation: "Pd"
            case .openPunctuation: "Ps"
            case .closePunctuation: "Pe"
            case .initialPunctuation: "Pi"
            case .finalPunctuation: "Pf"
            case .otherPunctuation: "Po"
            case .mathSymbol: "Sm"
            case .currencySymbol: "Sc"
            case .modifierSymbol: "Sk"
            case .otherSymbol: "So"
            case .spaceSeparator: "Zs"
            case .lineSeparator: "Zl"
            case .paragraphSeparator: "Zp"
            case .control: "Cc"
            case .format: "Cf"
            case .surrogate: "Cs"
            case .privateUse: "Co"
            case .unassigned: "-"
            @unknown default: "-"
            }
        return [name, String(name.prefix(1))]
    }
}
