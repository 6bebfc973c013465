// A process ends, whether or not its store closes.
import Glibc
import Machine
import Testing

struct ProgramEndTests {
    @Test func `a program that has closed exits with status 0`() async {
        await #expect(processExitsWith: .success) { await ProgramEnd.after {} }
    }

    @Test func `a program that cannot close says so, and exits with status 1`() async {
        let result = await #expect(processExitsWith: .exitCode(1), observing: [\.standardErrorContent]) {
            await ProgramEnd.after(seconds: 1) { while true { pause() } }
        }
        let text = String(decoding: result?.standardErrorContent ?? [], as: UTF8.self)
        #expect(text.contains("closing has taken more than 1 s"))
    }
}
