// Tests the watchdog in the program that is shipped: with `TERN_PLANTED_TRAP=NAMESPACE` in a master's environment, the
// objects of that namespace that are named `crash`, `overflow` or `stall` do that to the loop which takes them.
import API
import Glibc

struct PlantedTrap: Sendable {
    static let selected: PlantedTrap? = getenv("TERN_PLANTED_TRAP").map { PlantedTrap(namespace: String(cString: $0)) }

    let namespace: String

    func spring(at item: LoopMonitor.Item) {
        guard ["scheduler", "deployment-controller"].contains(item.loop) else { return }
        switch item.key {
        case "\(namespace)/crash": fatalError("a planted trap")
        case "\(namespace)/overflow": fatalError("no overflow at depth \(descend(0))")
        case "\(namespace)/stall": while true { sleep(1) }
        default: break
        }
    }

    private func descend(_ depth: Int) -> Int { depth == .max ? depth : descend(depth + 1) / 2 }
}
