// The words for what restic and rclone print about a full remote.
import Testing

@testable import Admin

@Suite struct OffsiteCauseTests {
    @Test(arguments: [
        ("preallocate: file too big for remaining disk space", "no space is left"),
        ("Method Not Allowed: 405 Method Not Allowed", "the remote refuses an upload, perhaps because it is full")
    ])
    func `a full remote is named as the cause`(reason: String, words: String) {
        let output = "rclone: ERROR : data/3c/3cb7: Post request put error: \(reason); Fatal: unable to save snapshot"
        #expect(OffsiteCause.words(for: output, status: 1) == words)
    }
}
