// Opens the files that a running store cannot do without. A lack of descriptors says nothing about the disk and passes,
// so the store waits as it does for a slow disk, and does not stop as it does for a broken one.
import Glibc

/// Like `open`, but waits while the process or the machine has no free descriptor.
func openPatiently(_ path: String, _ flags: Int32, _ mode: mode_t = 0) -> Int32 {
    var hasWarned = false
    while true {
        let descriptor = open(path, flags, mode)
        guard descriptor < 0, errno == EMFILE || errno == ENFILE else { return descriptor }
        if !exchange(&hasWarned, with: true) {
            let warning = "the store waits for a free file descriptor to open \(path)\n"
            write(STDERR_FILENO, warning, warning.utf8.count)
        }
        usleep(20_000)
    }
}
