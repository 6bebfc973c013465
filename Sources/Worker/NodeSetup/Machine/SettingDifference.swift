// A kernel setting that has another value than the worker needs.

package struct SettingDifference: Sendable {
    /// The path below `folder`.
    package var name: String
    var wanted: Int
    var folder = "/proc/sys"
    /// Whether the operator has reserved the setting, so that the worker must not change it.
    var isReserved = false

    /// The setting as a part of the setup, with the assignment that `sysctl -w` takes.
    package var part: String { "the kernel setting \(name.replacing("/", with: "."))=\(wanted)" }

    package func repair() throws {
        if isReserved { throw WorkerError("it has another value, and --protect-kernel-defaults forbids changing it") }
        try KernelSetting(name, in: folder).set(wanted)
    }
}
