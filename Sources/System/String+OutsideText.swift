// Text on its way to a terminal.

extension String {
    /// The text with escapes for the characters that break a line or command a terminal.
    package var escapingControls: String {
        var result: String = ""
        for scalar in unicodeScalars {
            if scalar.properties.generalCategory == .control || scalar.properties.isBidiControl {
                result += scalar.escaped(asASCII: true)
            } else {
                result.unicodeScalars.append(scalar)
            }
        }
        return result
    }
}
