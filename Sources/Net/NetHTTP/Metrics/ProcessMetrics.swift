// `process_*` as Prometheus' own clients name them, read from /proc when metrics are requested. Values that cannot be
// read are left out.
import Glibc

/// The resource usage of this process.
package enum ProcessMetrics {
    package static func register(_ registry: MetricsRegistry) {
        let resident = registry.gauge("process_resident_memory_bytes", help: "Resident memory.")
        let virtual = registry.gauge("process_virtual_memory_bytes", help: "Virtual memory.")
        let virtualMax = registry.gauge("process_virtual_memory_max_bytes", help: "Virtual memory that is allowed.")
        let cpu = registry.counter("process_cpu_seconds_total", help: "CPU seconds used.")
        let files = registry.gauge("process_open_fds", help: "Open file descriptors.")
        let filesMax = registry.gauge("process_max_fds", help: "File descriptors that are allowed.")
        registerStartTime(registry)
        registry.onCollect {
            // The first two numbers are the virtual and the resident size, in pages.
            let pages = readNumbers("/proc/self/statm")
            if pages.count > 1 {
                virtual.set(pages[0] * Double(getpagesize()))
                resident.set(pages[1] * Double(getpagesize()))
            }
            cpu.set(cpuSeconds())
            if let count = openFileCount() { files.set(count) }
            filesMax.set(softLimit(RLIMIT_NOFILE.rawValue))
            virtualMax.set(softLimit(RLIMIT_AS.rawValue))
        }
    }

    static func registerStartTime(_ registry: MetricsRegistry) {
        let start = registry.gauge("process_start_time_seconds", help: "Start of the process since 1970.")
        if let time = startTime() { start.set(time) }
    }

    private static func cpuSeconds() -> Double {
        var usage = rusage()
        getrusage(0, &usage)  // RUSAGE_SELF
        let micros = Double(usage.ru_utime.tv_usec) + Double(usage.ru_stime.tv_usec)
        return Double(usage.ru_utime.tv_sec) + Double(usage.ru_stime.tv_sec) + micros / 1e6
    }

    /// The soft limit of a resource; -1 if it cannot be read.
    private static func softLimit(_ resource: UInt32) -> Double {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(resource), &limit) == 0 else { return -1 }
        return Double(limit.rlim_cur)
    }

    /// Computes the process's start time from field 22 of /proc/self/stat, in clock ticks since boot. Fields are
    /// counted from the last `)`, because field 2 is a name in parentheses that may contain anything.
    private static func startTime() -> Double? {
        let text = read("/proc/self/stat")
        guard let end = text.lastIndex(of: ")") else { return nil }
        let fields = text[text.index(after: end)...].split(separator: " ")
        let startTimeIndex = 22 - 3  // `fields` begins with field 3.
        guard fields.count > startTimeIndex, let ticks = Double(fields[startTimeIndex]) else { return nil }
        let bootLine = read("/proc/stat").split(separator: "\n").first { $0.hasPrefix("btime ") }
        guard let bootLine, let bootSeconds = Double(bootLine.dropFirst("btime ".count)) else { return nil }
        return bootSeconds + ticks / Double(sysconf(Int32(_SC_CLK_TCK)))
    }

    private static func readNumbers(_ path: String) -> [Double] {
        read(path).split(whereSeparator: \.isWhitespace).compactMap { Double($0) }
    }

    private static func read(_ path: String) -> String {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return "" }
        defer { close(file) }
        var text: [UInt8] = []
        var bytes = [UInt8](repeating: 0, count: 16384)
        while true {
            let count = Glibc.read(file, &bytes, bytes.count)
            guard count > 0 else { break }
            text += bytes[..<count]
        }
        return String(decoding: text, as: UTF8.self)
    }

    private static func openFileCount() -> Double? {
        guard let directory = opendir("/proc/self/fd") else { return nil }
        defer { closedir(directory) }
        var count = 0
        while readdir(directory) != nil { count += 1 }
        // Subtracts `.`, `..` and the descriptor of the open directory itself.
        return Double(max(0, count - 3))
    }
}
