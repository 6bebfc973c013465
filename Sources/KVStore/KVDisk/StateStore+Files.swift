// Writes the state database and the copy of the member list again, after their files were lost under a running member.
import KVCore
import Raft
import Synchronization

extension StateStore {
    /// Continues in a new database, which holds the image's state with the history that it has in memory. Without a
    /// state the database is marked as corrupt. `clear` must move the old files out of the way; they are closed by
    /// then, so that their space is free. After an error only another call helps.
    package func rewrite(_ image: ReplicaImage, in directory: DataDirectory, clear: () throws -> Void) throws {
        try mutable.withLock { mutable in
            database = try StateStore(path: ":memory:").database
            try clear()
            let fresh = try StateStore(path: directory.statePath, cluster: cluster, members: members)
            if let state = image.state {
                try fresh.install(state, image.configuration)
            } else {
                fresh.requireRebuild("state.sqlite was lost")
                try fresh.distrust()
            }
            try DataDirectory.sync(directory.path)
            (database, mutable) = (fresh.database, fresh.mutable.withLock { $0 })
        }
    }

    package func restoreMembersCopy(_ image: ReplicaImage) throws(DiskError) {
        try locked { mutable throws(DiskError) in
            let copy: MembersCopy = mutable.savedMembers ?? makeMembersCopy(image.configuration, image.members)
            try members?.write(copy.encode())
        }
    }
}
