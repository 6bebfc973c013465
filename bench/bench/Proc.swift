// Figures of processes from the kernel: CPU time, memory, and the load of the rest of the machine.
import Glibc
import System

enum Proc {
    static let ticksPerSecond = Double(sysconf(Int32(_SC_CLK_TCK)))

    static func text(_ path: String, bytesMax: Int = .max) -> String? {
        guard let file = fopen(path, "r") else { return nil }
        defer { fclose(file) }
        var text: [UInt8] = []
        var piece = [UInt8](repeating: 0, count: 16_384)
        while text.count < bytesMax {
            let count = fread(&piece, 1, piece.count, file)
            guard count > 0 else { break }
            text += piece[..<count]
        }
        return ferror(file) == 0 ? String(decoding: text, as: UTF8.self) : nil
    }

    /// User and system time of all threads so far.
    static func cpuSeconds(_ pid: pid_t) -> Double {
        var clock = clockid_t()
        var time = timespec()
        guard clock_getcpuclockid(pid, &clock) == 0, clock_gettime(clock, &time) == 0 else { return 0 }
        return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }

    /// Whether this process has the socket that listens on an IPv4 address.
    static func listens(_ pid: pid_t, on place: Endpoint) -> Bool {
        // Listening sockets come first. Thousands of connections may follow, which would take a second to read.
        let table = text("/proc/\(pid)/net/tcp", bytesMax: 65_536) ?? ""
        let sockets = table.split(separator: "\n").compactMap { line -> String? in
            let fields = line.split(separator: " ")
            guard fields.count > 9, fields[3] == "0A" else { return nil }
            let local = fields[1].split(separator: ":").map { Int($0, radix: 16) }
            return local == [Int(inet_addr(place.host)), place.port] ? "socket:[\(fields[9])]" : nil
        }
        let files = "/proc/\(pid)/fd"
        return Files.names(in: files).contains { sockets.contains(Files.readLink("\(files)/\($0)") ?? "") }
    }

    /// Bytes of `VmRSS` or `VmHWM`.
    static func memory(_ pid: pid_t, _ field: String) -> Int {
        for line in (text("/proc/\(pid)/status") ?? "").split(separator: "\n") where line.hasPrefix("\(field):") {
            return (line.split(separator: " ").dropFirst().first.flatMap { Int($0) } ?? 0) * 1024
        }
        return 0
    }

    /// The voluntary and involuntary context switches so far, by the folder of each thread.
    static func contextSwitches(_ pids: [pid_t]) -> [String: Int] {
        var counts: [String: Int] = [:]
        for thread in pids.flatMap({ pid in Files.names(in: "/proc/\(pid)/task").map { "/proc/\(pid)/task/\($0)" } }) {
            for line in (text("\(thread)/status") ?? "").utf8.split(separator: UInt8(ascii: "\n"))
            where line.starts(with: "voluntary_ctxt".utf8) || line.starts(with: "nonvoluntary_ctxt".utf8) {
                counts[thread, default: 0] += Int(Substring(line).drop { !$0.isNumber }) ?? 0
            }
        }
        return counts
    }

    /// Seconds that all cores together were busy.
    static func busySeconds() -> Double {
        let line = (text("/proc/stat") ?? "").split(separator: "\n").first ?? ""
        let fields = line.split(separator: " ").dropFirst().compactMap { Double($0) }
        guard fields.count > 7 else { return 0 }
        return (fields[0] + fields[1] + fields[2] + fields[5] + fields[6] + fields[7]) / ticksPerSecond
    }

    /// Bytes of the files below a folder.
    static func folderBytes(_ path: String) -> Int {
        guard let folder = opendir(path) else { return 0 }
        defer { closedir(folder) }
        var sum = 0
        while let entry = readdir(folder) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            guard name != ".", name != ".." else { continue }
            var status = stat()
            guard lstat("\(path)/\(name)", &status) == 0 else { continue }
            sum += status.st_mode & S_IFMT == S_IFDIR ? folderBytes("\(path)/\(name)") : Int(status.st_blocks) * 512
        }
        return sum
    }
}
