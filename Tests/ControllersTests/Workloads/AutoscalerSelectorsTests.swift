// The index of autoscalers' selectors, against a scan of all selectors.
import API
import Controllers
import Raft
import Testing

struct AutoscalerSelectorsTests {
    @Test(arguments: 1...3) func `the index finds the same overlaps as a scan`(_ seed: UInt64) throws {
        var dice = SeededGenerator(seed: seed)
        func roll(_ count: Int) -> Int { Int.random(in: 0..<count, using: &dice) }
        let texts = ["app=a0", "app==a1", "app=a1,tier=t0", "tier in (t1)", "app in (a0,a2)", "!tier", "app!=a0"]
        var (index, all, overlaps) = (AutoscalerSelectors(), [String: LabelSelector](), 0)
        for _ in 0..<200 {
            let changed = "n\(roll(2))/h\(roll(5))"
            all[changed] = roll(5) == 0 ? nil : try LabelSelector(texts[roll(texts.count)])
            index.set(all[changed], of: changed)
            var labels: JSON = ["app": .string("a\(roll(3))")]
            if roll(3) > 0 { labels["tier"] = .string("t\(roll(2))") }
            let (key, one) = ("n0/h\(roll(5))", pod("p", labels: labels))
            let expected = all.filter { $0.key != key && $0.key.hasPrefix("n0/") && $0.value.matches(one.labels) }
            let found = index.others(than: key, maybeSelecting: [one]).filter { $0.value.matches(one.labels) }
            #expect(found == expected)
            overlaps += expected.count
        }
        #expect(overlaps > 0)
    }

    @Test func `a label that all selectors share does not make them all candidates`() throws {
        var index = AutoscalerSelectors()
        for number in 0..<100 { index.set(try LabelSelector("chart=shop,name=n\(number)"), of: "default/h\(number)") }
        let own = pod("p", labels: ["chart": "shop", "name": "n7"])
        #expect(index.others(than: "default/h7", maybeSelecting: [own]).count <= 1)
    }
}
