// The advice for a missing program fits the machine.
import Operations
import Testing

struct PackageAdviceTests {
    @Test func `only a machine that has apt-get is told to use it`() {
        #expect(PackageAdvice.install(["age", "rclone"], hasApt: true) == "apt-get install age rclone")
        let advice = PackageAdvice.install(["age", "rclone"], hasApt: false)
        #expect(advice.contains("age rclone") && !advice.contains("apt"))
    }
}
