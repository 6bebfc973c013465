// The order of API versions, whose names the author of a CRD chooses freely.
import Objects
import Testing

@Suite struct VersionOrderTests {
    @Test func `stable versions rank above beta and alpha ones, each by number`() {
        let ranks = ["v1alpha1", "v1beta1", "v1beta2", "v2beta1", "v1", "v2", "v10"].map { VersionOrder.rank($0) }
        #expect(ranks == ranks.sorted())
    }

    @Test func `a year as the major number does not lift an alpha version above a stable one`() {
        #expect(VersionOrder.rank("v2026alpha1") < VersionOrder.rank("v1"))
    }

    @Test func `a huge number in a version does not overflow`() {
        #expect(VersionOrder.rank("v\(Int.max)") > VersionOrder.rank("v1"))
        #expect(VersionOrder.rank("v1beta\(Int.max)") > VersionOrder.rank("v1beta1"))
    }
}
