// Tracks the machine's DNS servers, to which the worker forwards names outside the cluster. It rereads resolv.conf
// periodically, because DHCP, a VPN or an operator may change it.
import API
import DNSServer
import Logging
import NetPKI
import Polling
import System

package struct NameServerWatch: Sendable {
    private static let checkInterval = Duration.seconds(2)
    private static let fileBytesMax = 1 << 20
    private let file: String
    /// The worker's own DNS addresses. They are never used as upstream servers, which would cause a loop.
    private let own: [IPAddress]
    private let dns: DNSService
    private let logger: Logger

    package init(file: String, own: [IPAddress], dns: DNSService, logger: Logger) {
        (self.file, self.own, self.dns, self.logger) = (file, own, dns, logger)
    }

    /// Checks for changes periodically until the task is cancelled.
    package func run() async {
        var text = reload(ifChangedFrom: nil)
        await Periodic(every: Self.checkInterval, pausesFirst: true).run {
            text = reload(ifChangedFrom: text)
        }
    }

    /// Reads the file and tells the DNS server when it has changed. Returns its text.
    @discardableResult
    package func reload(ifChangedFrom previousText: String?) -> String? {
        let text: String
        do throws(FileError) { text = try SavedText.read(file, limit: Self.fileBytesMax) } catch {
            // Keep the current servers, because the file may be missing briefly while it is replaced.
            if !error.isMissing { logger.warning("dns: \(error)") }
            return previousText
        }
        guard text != previousText else { return text }
        let servers = Self.servers(text).filter { server in !own.contains { $0.description == server } }
        if previousText != nil {
            logger.notice("dns: the machine's servers are \(servers.joined(separator: ", ")) now")
        }
        dns.use(upstreams: servers)
        return text
    }

    /// Returns the name servers in the text of a resolv.conf. No I/O.
    package static func servers(_ text: String) -> [String] {
        text.split(whereSeparator: \.isNewline).compactMap { line in
            let words = line.split(whereSeparator: \.isWhitespace)
            guard words.count > 1, words[0] == "nameserver" else { return nil }
            return IPAddress(words[1])?.description ?? String(words[1])
        }
    }
}
