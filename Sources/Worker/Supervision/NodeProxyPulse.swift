// Decides whether a node proxy stands still. Its sign of life is a rewritten report, so the lack of one proves nothing
// while no file can be written. No I/O.

package struct NodeProxyPulse: Sendable {
    /// A node proxy stands still if so many looks in a row find no new report. Looks are counted, and not seconds,
    /// because the whole machine may have stood still.
    private static let staleLooksMax: Int = 12
    /// A process that has just started may first have to be read from the disk.
    private static let firstLooksMax: Int = 120
    /// Fewer looks without a new report are common.
    private static let lateLooksMin: Int = 3

    private var staleLooks: Int = 0

    package init() {}

    package var isLate: Bool { staleLooks >= Self.lateLooksMin }

    /// Counts one look, and returns whether the node proxy stands still. `requireRoom` throws if it could not have
    /// written a report. The count then begins anew, and the error is passed on.
    package mutating func look(hasReport: Bool, isNew: Bool, requireRoom: () throws -> Void) throws -> Bool {
        staleLooks = isNew ? 0 : staleLooks + 1
        guard isLate else { return false }
        do { try requireRoom() } catch {
            staleLooks = Self.lateLooksMin
            throw error
        }
        return staleLooks >= (hasReport ? Self.staleLooksMax : Self.firstLooksMax)
    }
}
