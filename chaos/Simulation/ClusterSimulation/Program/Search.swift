// Runs many trials side by side, and shortens the script of one that breaks a law. Results are taken in the order of
// the trials, so the number of processors changes nothing.

struct Search {
    let world: World
    /// Processes that run at once.
    let width: Int

    /// Passes each verdict to `goesOn` until that returns false.
    func run(_ trials: some Sequence<Trial>, while goesOn: (Trial, Trial.Verdict) throws -> Bool) throws {
        var waiting = trials.makeIterator()
        var running: [Trial.Running] = []
        defer { for one in running { one.abandon() } }
        while true {
            while running.count < width, let next = waiting.next() { running.append(try next.start(in: world)) }
            guard !running.isEmpty else { return }
            let first = running.removeFirst()
            guard try goesOn(first.trial, try first.finish()) else { return }
        }
    }

    /// Leaves out halves of the steps, then quarters and so on, as long as the same law is still broken.
    func shortened(_ failing: Trial, breaking law: Law) throws -> Trial {
        var best = failing
        var steps = failing.script.steps.map(\.number)
        var size = max(1, steps.count / 2)
        while true {
            let before = steps.count
            var start = 0
            while start < steps.count {
                let candidates = stride(from: start, to: steps.count, by: size).map { from in
                    var trial = best
                    trial.kept = Set(steps[..<from] + steps.dropFirst(from + size))
                    return trial
                }
                try run(candidates) { trial, verdict in
                    if verdict.law == law { best = trial } else { start += size }
                    return verdict.law != law
                }
                steps = best.script.steps.map(\.number)
            }
            if size == 1 && steps.count == before { return best }
            size = max(1, size / 2)
        }
    }
}
