// Sets of field paths against a plain set of strings, for seeded random sets.
import API
import Testing

private func randomFields(_ generator: inout SplitMix, depth: Int = 0) -> JSON {
    var members: [JSONObject.Member] = []
    for step in ["f:a", "f:b", "f:long-name-of-a-field", "v:1", "."].shuffled(using: &generator) {
        guard depth < 4, Bool.random(using: &generator) else { continue }
        members.append(.init(key: step, value: step == "." ? [:] : randomFields(&generator, depth: depth + 1)))
    }
    return .object(JSONObject(uniqueMembers: members))
}

struct FieldSetTests {
    @Test(arguments: 1...20 as ClosedRange<UInt64>)
    func `union, difference and intersection agree with sets of paths, and survive FieldsV1`(seed: UInt64) throws {
        var generator = SplitMix(state: seed)
        for _ in 0..<20 {
            let left = try #require(FieldSet(fieldsV1: randomFields(&generator)))
            let right = try #require(FieldSet(fieldsV1: randomFields(&generator)))
            let (leftPaths, rightPaths) = (Set(left.paths), Set(right.paths))
            for (found, wanted) in [
                (left.union(right), leftPaths.union(rightPaths)),
                (left.subtracting(right), leftPaths.subtracting(rightPaths)),
                (left.intersection(right), leftPaths.intersection(rightPaths))
            ] {
                #expect(found.paths.sorted() == wanted.sorted())
                #expect(FieldSet(fieldsV1: found.fieldsV1) == found)
                #expect(found.isEmpty == wanted.isEmpty)
            }
        }
    }
}
