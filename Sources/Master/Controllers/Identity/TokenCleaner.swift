// Plans the deletion of a bootstrap token that has expired or served its purpose, or a later check. No I/O.

import API

package enum TokenCleaner {
    private static let oneDayMilliseconds: Int64 = 86_400_000
    /// No object changes when a master joins.
    private static let masterCheckMilliseconds: Int64 = 1000

    /// `masterCount` is the number of masters that have joined.
    package static func changes(_ token: BootstrapToken, masterCount: Int = 0, now: Int64) -> [Change] {
        let deletion: Change = .delete(.secrets, token.target, DeleteOptions(uid: token.target.uid))
        if let wanted = token.masterCount, masterCount >= wanted { return [deletion] }
        guard let expiration = token.expiration else { return [] }
        let pause: Int64 = token.masterCount == nil ? oneDayMilliseconds : masterCheckMilliseconds
        return expiration > now ? [.requeue(milliseconds: min(expiration - now, pause))] : [deletion]
    }
}
