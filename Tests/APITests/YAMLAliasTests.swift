// Aliases must not make a YAML document deeper than its text may be.
import API
import Testing

struct YAMLAliasTests {
    /// A mapping in which each of `count` anchors wraps the one before it in `levels` lists.
    private func chain(count: Int, levels: Int) -> String {
        let (open, close) = (String(repeating: "[", count: levels), String(repeating: "]", count: levels))
        return "k0: &a0 x\n" + (1...count).map { "k\($0): &a\($0) \(open)*a\($0 - 1)\(close)\n" }.joined()
    }

    @Test func `nested aliases count towards the depth limit`() throws {
        #expect(try YAML.parse(chain(count: 5, levels: 51))["k5"] != nil)
        let error = #expect(throws: YAMLError.self) { try YAML.parse(chain(count: 4, levels: 64)) }
        #expect(error?.message == "yaml: exceeded max depth")
    }
}
