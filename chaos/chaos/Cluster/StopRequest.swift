// SIGINT and SIGTERM end a run in order: the present fault is healed, the clients' work is judged, the report is
// written. A second signal ends the program at once.
import Glibc
import Synchronization

enum StopRequest {
    private static let wasMade = Atomic<Bool>(false)

    static var isMade: Bool { wasMade.load(ordering: .relaxed) }

    static func listen() {
        // The handler must not be the first to use the value.
        _ = isMade
        for number in [SIGINT, SIGTERM] {
            signal(number) { number in
                if StopRequest.wasMade.exchange(true, ordering: .relaxed) { _exit(128 + number) }
            }
        }
    }
}
