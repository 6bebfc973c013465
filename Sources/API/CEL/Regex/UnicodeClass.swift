// The classes that `\p{NAME}` names in Go's regular expressions: Unicode's general categories and their groups, by
// short or long name, and `Any`, `Assigned` and `ASCII`. Scripts are missing, because Swift does not expose them.

enum UnicodeClass: Sendable {
    case ascii
    case categories(Set<Unicode.GeneralCategory>)

    /// As in Go, the case of a name and its underscores, hyphens and spaces do not count.
    init?(named name: String) {
        let letters = name.utf8.filter { !"_- ".utf8.contains($0) }.map { (65...90).contains($0) ? $0 + 32 : $0 }
        let written = String(decoding: letters, as: UTF8.self)
        let key = Self.aliases[written] ?? written
        let rows = Self.table.filter { row in
            switch key {
            case "any": true
            case "assigned": row.category != .unassigned
            case "lc": ["lu", "ll", "lt"].contains(row.short)
            default: key == row.short || key == row.long || key == row.short.prefix(1)
            }
        }
        if rows.isEmpty && key != "ascii" { return nil }
        self = rows.isEmpty ? .ascii : .categories(Set(rows.map(\.category)))
    }

    func contains(_ scalar: Unicode.Scalar) -> Bool {
        switch self {
        case .ascii: scalar.isASCII
        case .categories(let categories): categories.contains(scalar.properties.generalCategory)
        }
    }

    private static let aliases: [String: String] = [
        "letter": "l", "casedletter": "lc", "mark": "m", "combiningmark": "m", "number": "n", "punctuation": "p",
        "punct": "p", "symbol": "s", "separator": "z", "other": "c", "cntrl": "cc", "digit": "nd"
    ]

    /// The first letter of a short name is that of the category's group.
    private static let table: [(category: Unicode.GeneralCategory, short: String, long: String)] = [
        (.uppercaseLetter, "lu", "uppercaseletter"),
        (.lowercaseLetter, "ll", "lowercaseletter"),
        (.titlecaseLetter, "lt", "titlecaseletter"),
        (.modifierLetter, "lm", "modifierletter"),
        (.otherLetter, "lo", "otherletter"),
        (.nonspacingMark, "mn", "nonspacingmark"),
        (.spacingMark, "mc", "spacingmark"),
        (.enclosingMark, "me", "enclosingmark"),
        (.decimalNumber, "nd", "decimalnumber"),
        (.letterNumber, "nl", "letternumber"),
        (.otherNumber, "no", "othernumber"),
        (.connectorPunctuation, "pc", "connectorpunctuation"),
        (.dashPunctuation, "pd", "dashpunctuation"),
        (.openPunctuation, "ps", "openpunctuation"),
        (.closePunctuation, "pe", "closepunctuation"),
        (.initialPunctuation, "pi", "initialpunctuation"),
        (.finalPunctuation, "pf", "finalpunctuation"),
        (.otherPunctuation, "po", "otherpunctuation"),
        (.mathSymbol, "sm", "mathsymbol"),
        (.currencySymbol, "sc", "currencysymbol"),
        (.modifierSymbol, "sk", "modifiersymbol"),
        (.otherSymbol, "so", "othersymbol"),
        (.spaceSeparator, "zs", "spaceseparator"),
        (.lineSeparator, "zl", "lineseparator"),
        (.paragraphSeparator, "zp", "paragraphseparator"),
        (.control, "cc", "control"),
        (.format, "cf", "format"),
        (.surrogate, "cs", "surrogate"),
        (.privateUse, "co", "privateuse"),
        (.unassigned, "cn", "unassigned")
    ]
}
