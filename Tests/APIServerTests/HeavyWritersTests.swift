// The account and the object that write the most bytes.
import APIServer
import Testing

@Suite struct HeavyWritersTests {
    @Test func `few large writes outweigh many small ones, until they are old`() {
        var writers = HeavyWriters()
        let hot = HeavyWriters.Writer(account: "careless", object: "configmaps a/big")
        writers.record(bytes: 100_000, now: .zero, by: .init(account: "bystander", object: "configmaps a/once"))
        #expect(writers.heaviest(now: .zero) == nil)
        for round in 0..<2000 {
            for number in 0..<50 {
                writers.record(bytes: 1000, now: .zero, by: .init(account: "busy", object: "pods b/\(number)"))
            }
            if round % 4 == 0 { writers.record(bytes: 900_000, now: .zero, by: hot) }
            writers.record(bytes: 500, now: .zero, by: .init(account: "careless", object: "configmaps a/small"))
        }
        #expect(writers.heaviest(now: .seconds(1))?.writer == hot)
        #expect(writers.heaviest(now: .seconds(601)) == nil)
    }
}
