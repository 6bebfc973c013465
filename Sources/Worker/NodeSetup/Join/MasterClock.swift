// Fetches the masters' time to diagnose a wrong clock. It does not verify their certificates, because a wrong clock
// makes them invalid. Only the time is read, and it is only shown to the operator.
import API
import Logging
import NIOCore
import NetBalancer
import NetHTTP
import NetPKI

package enum MasterClock {
    private static let requestTimeout = TimeAmount.seconds(5)

    /// Returns the difference between this machine's clock and that of the first master that answers; nil if none does.
    package static func difference(
        _ masters: [Backend], group: any EventLoopGroup, logger: Logger
    ) async -> ClockDifference? {
        let http: HTTPClient
        do {
            let tls = try ClientTLS(trustRootsPEM: nil, skipsVerification: true)
            http = HTTPClient(configuration: HTTPClientConfiguration(tls: tls), group: group, logger: logger)
        } catch {
            logger.debug("the masters' time cannot be asked for: \(error)")
            return nil
        }
        var difference: ClockDifference?
        for master in masters where difference == nil {
            let endpoint = HTTPEndpoint(host: master.host, port: master.port, isSecure: true)
            do {
                let response = try await http.send(
                    HTTPClientRequest(method: "GET", endpoint: endpoint, target: "/livez", timeout: requestTimeout))
                difference = response.header("date").flatMap { ClockDifference(date: $0, now: Timestamp.nowSeconds()) }
            } catch { logger.debug("\(master) does not tell its time: \(error)") }
        }
        await http.shutdown()
        return difference
    }
}
