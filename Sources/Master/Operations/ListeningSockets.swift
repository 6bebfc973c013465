// The sockets that listen on a machine, from the kernel's tables /proc/net/tcp and /proc/net/tcp6 (proc(5)). No I/O.

package enum ListeningSockets {
    /// The kernel's number for the state LISTEN.
    private static let listenState = "0A"

    /// The inodes of the sockets that listen at this port, whatever their address.
    package static func inodes(port: Int, in table: String) -> [String] {
        table.split(whereSeparator: \.isNewline).dropFirst().compactMap { line in
            let fields = line.split(whereSeparator: \.isWhitespace)
            // Fields 1, 3 and 9 are the local address (`ADDRESS:PORT` in hexadecimal), the state and the inode.
            guard fields.count > 9, fields[3] == listenState, let colon = fields[1].lastIndex(of: ":"),
                Int(fields[1][fields[1].index(after: colon)...], radix: 16) == port
            else { return nil }
            return String(fields[9])
        }
    }

    /// The systemd service of a process. `cgroups` is the content of `/proc/PID/cgroup`.
    package static func service(_ cgroups: String) -> String? {
        cgroups.split(whereSeparator: { $0.isNewline || $0 == "/" }).last { $0.hasSuffix(".service") }.map(String.init)
    }
}
