// A master that has met a leader with another history keeps its store closed, and only says so on its API port. So the
// verdict of the other masters gives the reason, instead of advising a replacement that would destroy the data.
import KVReplica
import LeaderWork
import MasterSetup
import NIOCore
import NetHTTP
import Serving

package struct ForkedMaster: HTTPService {
    private let name: String
    private let directory: String

    /// Nil unless the store has the mark.
    package init?(_ configuration: MasterConfiguration) {
        (name, directory) = (configuration.name, configuration.storeDirectory)
        guard ForkMark.isPresent(in: directory) else { return nil }
    }

    package var explanation: String { ForkMark.explanation(name: name, directory: directory) }

    package func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        guard request.path == MasterPeers.forkPath else {
            return WaitingService.respond(to: request, response, explanation)
        }
        response.send(
            status: 200, headers: [("content-type", "text/plain; charset=utf-8")],
            body: ByteBuffer(string: ForkMark.remedy(name: name, directory: directory)))
    }

    /// Returns once the operator has moved the store away or replaced it.
    package func waitForChoice() async throws {
        repeat {
            while ForkMark.isPresent(in: directory) { try await Task.sleep(for: .seconds(1)) }
            // A command that replaces the store leaves none for a moment.
            try await Task.sleep(for: .seconds(2))
        } while ForkMark.isPresent(in: directory)
    }
}
