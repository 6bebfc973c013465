// The `scoringStrategy` of the plugin NodeResourcesFit: whether pods spread over the nodes or fill one after another.

/// Turns the use of a node's resources into a score from 0 to 100.
struct ResourceScoring: Sendable {
    enum Strategy: Sendable {
        case leastAllocated, mostAllocated
        /// A line through points, ordered by their `percent` of use. Beyond its ends the score is constant.
        case shape([(percent: Int64, score: Int64)])
    }

    var strategy: Strategy
    var resources: [(name: String, weight: Int64)]

    /// `use` gives the amounts of a resource with the pod on the node, or nil if that resource does not count.
    func score(_ use: (String) -> (requested: Int64, allocatable: Int64)?) -> Int64 {
        var (sum, weights): (Int64, Int64) = (0, 0)
        for (name, weight) in resources {
            guard let (requested, allocatable) = use(name), allocatable > 0 else { continue }
            // A negative sum has overflowed, so it counts as full.
            let score: Int64 = score(requested < 0 ? allocatable : min(requested, allocatable), of: allocatable)
            if case .shape = strategy, score == 0 { continue }
            sum += score * weight
            weights += weight
        }
        guard weights > 0 else { return 0 }
        if case .shape = strategy { return (2 * sum + weights) / (2 * weights) }
        return sum / weights
    }

    private func score(_ requested: Int64, of allocatable: Int64) -> Int64 {
        func percent(_ amount: Int64) -> Int64 { Int64(Int128(amount) * 100 / Int128(allocatable)) }
        switch strategy {
        case .leastAllocated: return percent(allocatable - requested)
        case .mostAllocated: return percent(requested)
        case .shape(let points):
            let used: Int64 = percent(requested)
            guard let index = points.firstIndex(where: { used <= $0.percent }) else { return points.last?.score ?? 0 }
            guard index > 0 else { return points[0].score }
            let (left, right) = (points[index - 1], points[index])
            return left.score + (right.score - left.score) * (used - left.percent) / (right.percent - left.percent)
        }
    }
}
