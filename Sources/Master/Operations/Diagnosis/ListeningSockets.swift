// The sockets that listen on a machine, from the kernel's tables /proc/net/tcp and /proc/net/tcp6 (proc(5)). No I/O.
import API

package enum ListeningSockets {
    /// The kernel's number for the state LISTEN.
    private static let listenState = "0A"

    /// The inodes of the sockets that listen at this port on `address` or on all addresses. Without one, or
    /// with the unspecified one, every address counts.
    package static func inodes(port: Int, blocking address: IPAddress? = nil, in table: String) -> [String] {
        table.split(whereSeparator: \.isNewline).dropFirst().compactMap { line in
            let fields = line.split(whereSeparator: \.isWhitespace)
            // Fields 1, 3 and 9 are the local address (`ADDRESS:PORT` in hexadecimal), the state and the inode.
            guard fields.count > 9, fields[3] == listenState, let colon = fields[1].lastIndex(of: ":"),
                Int(fields[1][fields[1].index(after: colon)...], radix: 16) == port,
                covers(fields[1][..<colon], address)
            else { return nil }
            return String(fields[9])
        }
    }

    /// The kernel prints an address as words of four bytes, each in the processor's order, which is little-endian.
    private static func covers(_ printed: Substring, _ address: IPAddress?) -> Bool {
        guard let address, !address.isUnspecified, printed.contains(where: { $0 != "0" }) else { return true }
        let bytes = address.bytes
        let digits = bytes.indices.map { String(0x100 + Int(bytes[$0 ^ 3]), radix: 16, uppercase: true).dropFirst() }
        return printed.hasSuffix(digits.joined())
    }

    /// The systemd service of a process. `cgroups` is the content of `/proc/PID/cgroup`.
    package static func service(_ cgroups: String) -> String? {
        cgroups.split(whereSeparator: { $0.isNewline || $0 == "/" }).last { $0.hasSuffix(".service") }.map(String.init)
    }
}
