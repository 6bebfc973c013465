// The shape of a development cluster: how its hosts run, how many there are, and the masters' ports. The first
// `tern up` chooses it and keeps it in a file, so that every later command finds the same hosts. No I/O.

package struct ClusterShape: Hashable, Sendable {
    package enum Hosting: String, Sendable {
        /// Each host has its own network, processes and mounts. This needs root.
        case namespaces
        /// Each master is an ordinary process with a loopback address of its own. There are no workers.
        case loopback
    }

    /// The flags of `tern up`; nil keeps what the cluster has.
    package struct Request: Sendable {
        let masters: Int?
        let workers: Int?
        let wantsLoopback: Bool

        package init(masters: Int? = nil, workers: Int? = nil, wantsLoopback: Bool = false) {
            (self.masters, self.workers, self.wantsLoopback) = (masters, workers, wantsLoopback)
        }
    }

    package struct Refusal: Error, Hashable, CustomStringConvertible {
        package let description: String

        init(_ description: String) { self.description = description }
    }

    package static let masterCounts: ClosedRange<Int> = 1...7
    package static let workerCounts: ClosedRange<Int> = 0...20
    private static let removal: String = "'tern down --remove' removes it, with its data"

    package private(set) var hosting: Hosting = .namespaces
    package private(set) var masters: Int = 3
    package private(set) var workers: Int = 2
    package private(set) var apiPort: Int = 6443
    package private(set) var storePort: Int = 2379
    package private(set) var peerPort: Int = 2380

    /// The shape of a cluster that has no such file.
    package init() {}

    /// Reads `text`; nil if it describes no possible cluster.
    package init?(text: String) {
        let words = text.split(whereSeparator: \.isWhitespace)
        let numbers = words.dropFirst().compactMap { Int($0) }
        guard words.count == 6, numbers.count == 5, let hosting = Hosting(rawValue: String(words[0])) else {
            return nil
        }
        (self.hosting, masters, workers) = (hosting, numbers[0], numbers[1])
        (apiPort, storePort, peerPort) = (numbers[2], numbers[3], numbers[4])
        guard Self.masterCounts.contains(masters), Self.workerCounts.contains(workers),
            hosting == .namespaces || workers == 0, ports.allSatisfy((1...65535).contains)
        else { return nil }
    }

    package var text: String { "\(hosting) \(masters) \(workers) \(apiPort) \(storePort) \(peerPort)\n" }
    package var ports: [Int] { [apiPort, storePort, peerPort] }

    /// The shape with which the cluster starts. `obstacle` says why this process cannot make hosts of namespaces.
    package static func resolve(
        _ request: Request, existing: ClusterShape?, obstacle: String?
    ) throws(Refusal) -> ClusterShape {
        guard request.masters.map(masterCounts.contains) ?? true, request.workers.map(workerCounts.contains) ?? true
        else {
            throw Refusal(
                "--masters is from 1 to \(masterCounts.upperBound), and --workers from 0 to \(workerCounts.upperBound)")
        }
        if let existing { return try existing.changed(by: request, obstacle: obstacle) }
        var shape = ClusterShape()
        shape.masters = request.masters ?? shape.masters
        guard request.wantsLoopback || obstacle != nil else {
            shape.workers = request.workers ?? shape.workers
            return shape
        }
        guard request.workers ?? 0 == 0 else {
            throw Refusal(
                "workers cannot run here, because \(obstacle ?? "--loopback makes no namespaces"): leave out --workers")
        }
        (shape.hosting, shape.workers) = (.loopback, 0)
        return shape
    }

    /// An existing cluster can only gain workers.
    private func changed(by request: Request, obstacle: String?) throws(Refusal) -> ClusterShape {
        var shape = self
        shape.workers = request.workers ?? workers
        switch hosting {
        case .namespaces:
            if let obstacle {
                throw Refusal("this cluster's hosts are namespaces, which cannot be made, because \(obstacle)")
            }
            if request.wantsLoopback { throw Refusal("this cluster's hosts are namespaces: \(Self.removal)") }
        case .loopback:
            if shape.workers > 0 { throw Refusal("this cluster runs on loopback, without workers: \(Self.removal)") }
        }
        guard request.masters ?? masters == masters, shape.workers >= workers else {
            throw Refusal(
                "this cluster has --masters \(masters) --workers \(workers), and can only gain workers: \(Self.removal)"
            )
        }
        return shape
    }

    /// Moves each port that is taken up, in steps that keep the three apart.
    package mutating func avoidPorts(where isTaken: (Int) throws -> Bool) throws {
        for path in [\Self.apiPort, \.storePort, \.peerPort] {
            let first = self[keyPath: path]
            let candidates = stride(from: first, to: first + 1000, by: 10)
            guard let free = try candidates.first(where: { try !isTaken($0) }) else {
                throw Refusal("port \(first) is taken, and so is every tenth of the next thousand")
            }
            self[keyPath: path] = free
        }
    }
}
