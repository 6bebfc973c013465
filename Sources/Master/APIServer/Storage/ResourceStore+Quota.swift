// Checks planned writes against the quotas of their namespace.
import API
import Admission
import KVCore
import Objects

extension ResourceStore {
    /// Returns the quota usage to charge; nil if no quota covers the write. A dry run is checked against the quota
    /// here, because it never reaches the check that comes with a proposal.
    func quotaCharge(_ write: WriteRequest, _ view: KVView) throws(StatusError) -> QuotaCharge? {
        guard var charge = QuotaCharge(write), QuotaLedger.hasQuotas(charge, view) else { return nil }
        charge.borrow(for: write.attributes.user) {
            reader(view).get(.pods, namespace: write.attributes.namespace, name: $0)
        }
        if write.isDryRun { try quotas.check(charge, view) }
        return charge
    }
}
