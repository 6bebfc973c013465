// The parser for lists of similar documents must agree with the plain one, whatever stands beside a document.
import API
import Testing

@Suite struct SimilarFuzzTests {
    private static let documents = [
        #"{"a":1,"b":[1,2,{"c":"a long text that is not stored inline"}],"d":{"e":null,"f":[]},"g":"\u00e4\n"}"#,
        #"{"a":12,"b":[1,23,{"c":"a long text that is not stored inline"}],"d":{"e":true,"f":[]},"g":{}}"#,
        #"{"b":[1,2],"a":1.5,"d":{"e":null,"f":[]}}"#, #"{ "a": 1 }"#, #"["a",{"a":1}]"#, "1", "12", #""a""#, ""
    ].map { Array($0.utf8) }

    private func parseSimilar(_ texts: [[UInt8]]) -> [JSON?] {
        var ends: [Int] = []
        for text in texts { ends.append((ends.last ?? 0) + text.count) }
        return Array(texts.joined()).withUnsafeBytes { JSON.parseSimilar($0, ends: ends) }
    }

    private func expectAgreement(_ texts: [[UInt8]]) {
        let trees = parseSimilar(texts)
        #expect(trees.count == texts.count)
        for (text, tree) in zip(texts, trees) {
            var duplicates: [String] = []
            do throws(JSONError) {
                let plain = try JSON.parse(text, duplicates: &duplicates)
                if duplicates.isEmpty { #expect(tree?.text == plain.text) }
            } catch { #expect(tree?.text == String?.none, "\(String(decoding: text, as: UTF8.self))") }
        }
    }

    @Test(arguments: 1...50 as ClosedRange<UInt64>) func `documents in any order`(seed: UInt64) {
        var random = Mutator(seed: seed)
        expectAgreement((0..<seed).compactMap { _ in Self.documents.randomElement(using: &random) })
    }

    @Test func `a damaged document does not affect its neighbours`() {
        fuzz("similar json", Array(Self.documents[..<3]), count: 2_000) { bytes in
            expectAgreement(Self.documents + [bytes, bytes] + Self.documents)
        }
    }

    @Test func `a shared value does not get around the limit on nesting`() {
        let texts = (JSON.depthMax - 8...JSON.depthMax + 2).map { depth in
            Array((String(repeating: "[", count: depth) + String(repeating: "]", count: depth)).utf8)
        }
        expectAgreement(texts)
    }
}
