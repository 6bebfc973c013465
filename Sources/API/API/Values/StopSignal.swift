// The signals that may stop a container (`lifecycle.stopSignal`), in the order in which CRI numbers them, starting at
// 1.

package enum StopSignal {
    package static let names: [String] = {
        let standard = [
            "ABRT", "ALRM", "BUS", "CHLD", "CLD", "CONT", "FPE", "HUP", "ILL", "INT", "IO", "IOT", "KILL", "PIPE",
            "POLL", "PROF", "PWR", "QUIT", "SEGV", "STKFLT", "STOP", "SYS", "TERM", "TRAP", "TSTP", "TTIN", "TTOU",
            "URG", "USR1", "USR2", "VTALRM", "WINCH", "XCPU", "XFSZ", "RTMIN"
        ]
        let realTime = (1...15).map { "RTMIN+\($0)" } + (1...14).reversed().map { "RTMAX-\($0)" } + ["RTMAX"]
        return (standard + realTime).map { "SIG" + $0 }
    }()

    /// The signals that a Windows container can get.
    package static let windowsNames = ["SIGKILL", "SIGTERM"]

    /// The signal's number in the CRI enumeration, which is not its Linux signal number.
    package static func number(_ name: String) -> Int32? { names.firstIndex(of: name).map { Int32($0 + 1) } }

    /// The name of a CRI signal number; nil if it is unknown or 0, which a runtime without this field sends.
    package static func name(_ number: Int64) -> String? {
        number > 0 && number <= names.count ? names[Int(number) - 1] : nil
    }
}
