// A table of kinds takes its indexes from the previous table.
import API
import Testing

struct SchemaChangeTests {
    @Test(arguments: 1...4) func `an updated table finds what a search of its resources finds`(_ seed: UInt64) {
        var dice = SplitMix(state: seed)
        func roll(_ count: Int) -> Int { Int.random(in: 0..<count, using: &dice) }
        // Some have the name or the kind of another, or of a built-in resource.
        let pool = (0..<40).map { _ in
            let (group, version) = (["apps", "example.com"][roll(2)], "v\(1 + roll(2))")
            return ResourceSchema(
                resource: GroupVersionResource(group, version, ["deployments", "as", "bs", "cs"][roll(4)]),
                kind: GroupVersionKind(group, version, ["Deployment", "A", "B", "C"][roll(4)]), singular: "",
                isNamespaced: true, verbs: [], definition: "")
        }
        var (custom, table): ([ResourceSchema], SchemaTable) = ([], .standard)
        for step in 0..<200 {
            for _ in 0..<roll(3) {
                if roll(10) < custom.count {
                    custom.remove(at: roll(custom.count))
                } else {
                    custom.insert(pool[roll(pool.count)], at: roll(custom.count + 1))
                }
            }
            table = SchemaTable.standard.adding(custom, earlier: table)
            for one in pool {
                let byName = table.resources.first { $0.resource == one.resource }
                let byKind = table.resources.first { $0.kind == one.kind }
                #expect(table.resource(one.resource) === byName && table.resource(kind: one.kind) === byKind, "\(step)")
            }
        }
    }
}
