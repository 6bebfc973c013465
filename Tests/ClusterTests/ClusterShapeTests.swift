// The shape that `tern up` gives a cluster, from its flags, the cluster's file and the rights of the process.
import API
import LocalHosts
import Operations
import Testing

struct ClusterShapeTests {
    private static let (whole, plain) = ("namespaces 3 2 6443 2379 2380\n", "loopback 3 0 6443 2379 2380\n")
    private static let cases: [(ClusterShape.Request, existing: String, obstacle: String?, result: String)] = [
        (.init(), "", nil, whole), (.init(), "", "no root", plain), (.init(wantsLoopback: true), "", nil, plain),
        (.init(masters: 5, workers: 0), "", nil, "namespaces 5 0"), (.init(workers: 0), "", "no root", plain),
        (.init(workers: 1), "", "no root", "here, because no root"), (.init(masters: 0), "", nil, "--masters is from"),
        (.init(workers: -1), "", nil, "--masters is from"), (.init(), plain, nil, plain),
        (.init(workers: 1), plain, nil, "runs on loopback"), (.init(), whole, "no root", "made, because no root"),
        (.init(workers: 3), whole, nil, "namespaces 3 3"), (.init(workers: 1), whole, nil, "can only gain"),
        (.init(masters: 5), whole, nil, "can only gain"), (.init(wantsLoopback: true), whole, nil, "are namespaces")
    ]

    @Test func `a new cluster follows the rights, and an existing one only gains workers`() {
        for (request, existing, obstacle, result) in Self.cases {
            let text: String
            do {
                text = try ClusterShape.resolve(request, existing: ClusterShape(text: existing), obstacle: obstacle)
                    .text
            } catch { text = error.description }
            #expect(text.contains(result), "\(request)")
        }
    }

    @Test func `a file with any one word changed is refused, or read back as it is`() {
        let words = Self.whole.split(whereSeparator: \.isWhitespace)
        var accepted = 0
        for position in words.indices {
            for word: Substring in ["", "0", "-1", "7", "21", "65536", "99999999999999999999", "loopback", "1 1"] {
                var changed = words
                changed[position] = word
                guard let shape = ClusterShape(text: changed.joined(separator: " ") + "\r\n") else { continue }
                #expect(shape.text == changed.joined(separator: " ") + "\n")
                accepted += 1
            }
        }
        #expect(accepted == 9)
    }

    @Test func `taken ports move up, and free ones stay`() throws {
        var shape = ClusterShape()
        try shape.avoidPorts { [6443, 6453, 2379].contains($0) }
        #expect(shape.ports == [6463, 2389, 2380])
        #expect(throws: ClusterShape.Refusal.self) { try shape.avoidPorts { _ in true } }
    }

    @Test func `a socket on another address does not hold a port`() {
        let rows = ["0B00007F", "0C00007F", "00000000"].enumerated().map { "0: \($1):192B 0:0 0A 0 0 0 0 0 \($0) 1" }
        let table = (["heading"] + rows).joined(separator: "\n")
        #expect(ListeningSockets.inodes(port: 6443, blocking: IPAddress("127.0.0.12"), in: table) == ["1", "2"])
    }
}
