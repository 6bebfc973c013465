// Searches by signature compared with a look at every record, while the state changes and old views live on.
import KVCore
import Raft
import Testing

private func signature(_ value: [UInt8]) -> Signature {
    var made = Signature.empty
    made.insert(value)
    return made
}

/// The records that a search visits and that have the value, and how many it signed and visited.
private func search(_ view: KVView, _ range: KeyRange, _ value: [UInt8]) -> (found: [Key], signed: Int, visited: Int) {
    var (found, signed, visited) = ([Key](), 0, 0)
    view.forEach(range, containing: signature(value)) {
        signed += 1
        return signature($0.value)
    } _: {
        visited += 1
        if $0.value == value { found.append($0.key) }
        return true
    }
    return (found, signed, visited)
}

@Suite struct SignatureTests {
    @Test(arguments: UInt64(1)...4) func `a search finds what a look at every record finds, in each view`(seed: UInt64)
    {
        var generator = SeededGenerator(seed: seed)
        func any(_ limit: Int) -> String { "\(Int.random(in: 0..<limit, using: &generator))" }
        var driver = Driver()
        var old: [KVView] = []
        for step in 0..<3000 {
            // The tree grows, then shrinks; its leaves change in place while no old view has them.
            if Int(any(10)) ?? 0 < (step < 1800 ? 2 : 8) {
                driver.txn(Txn(success: [.delete(Key(any(600)))]))
            } else {
                driver.put(any(600), any(9))
            }
            if step % 700 == 0 { old.append(driver.machine.view) }
            guard step % 5 == 0 else { continue }
            let range = KeyRange(lower: Key(any(300)), upper: step % 2 == 0 ? nil : Key(any(900)))
            let value = Array(any(9).utf8)
            for view in old.suffix(1) + [driver.machine.view] {
                var wanted: [Key] = []
                view.forEach(range) {
                    if $0.value == value { wanted.append($0.key) }
                    return true
                }
                #expect(search(view, range, value).found == wanted, "seed \(seed), step \(step)")
            }
        }
    }

    @Test func `a second search reads only changed leaves and visits few other records`() {
        var driver = Driver()
        for number in 0..<2000 { driver.put("k\(number)", "v\(number % 100)") }
        let value = Array("v7".utf8)
        #expect(search(driver.machine.view, .all, value).signed == 2000)
        driver.put("k8", "v7")
        let second = search(driver.machine.view, .all, value)
        #expect(second.found.count == 21 && second.visited < 100 && second.signed <= 16, "\(second)")
    }

    @Test func `a search of a deep tree follows changes in place and stops when asked`() {
        var generator: SeededGenerator = SeededGenerator(seed: 1)
        func any(_ limit: Int) -> String { "\(Int.random(in: 0..<limit, using: &generator))" }
        var driver: Driver = Driver()
        for _ in 0..<8000 { driver.put(any(9000), any(50)) }
        for step in 0..<200 {
            for _ in 0..<5 { driver.put(any(9000), any(50)) }
            for _ in 0..<60 { driver.txn(Txn(success: [.delete(Key(any(9000)))])) }
            let range: KeyRange = KeyRange(lower: Key(any(4000)), upper: step % 2 == 0 ? nil : Key(any(9000)))
            let value: [UInt8] = Array(any(50).utf8)
            let limit: Int = step % 3 == 0 ? 10 : Int.max
            var (wanted, found): ([Key], [Key]) = ([], [])
            driver.machine.view.forEach(range) { (record: KeyValue) -> Bool in
                if record.value == value { wanted.append(record.key) }
                return wanted.count < limit
            }
            driver.machine.view.forEach(range, containing: signature(value)) {
                signature($0.value)
            } _: {
                if $0.value == value { found.append($0.key) }
                return found.count < limit
            }
            #expect(found == wanted, "step \(step)")
        }
    }
}
