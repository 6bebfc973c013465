// Plans the deletion of an expired bootstrap token, or a later check of a token that has not expired yet. No I/O.

import API

package enum TokenCleaner {
    private static let oneDayMilliseconds: Int64 = 86_400_000

    package static func changes(_ token: BootstrapToken, now: Int64) -> [Change] {
        guard let expiration = token.expiration else { return [] }
        if expiration > now { return [.requeue(milliseconds: min(expiration - now, oneDayMilliseconds))] }
        return [.delete(.secrets, token.target, DeleteOptions(uid: token.target.uid))]
    }
}
