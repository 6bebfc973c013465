// The part of the cluster that sent the present request. Laws judge a write by its author, and stories name it.

struct Writer: Sendable {
    enum Role: String { case controllers, scheduler, kubelet, user, driver }

    @TaskLocal static var current = Writer(role: .user, machine: "")

    var role: Role
    var machine: String

    var text: String { machine.isEmpty ? role.rawValue : "\(role.rawValue) on \(machine)" }
}
