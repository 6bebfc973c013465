// Connects the history to the other parts of a master.
import API
import Controllers
import KVReplica
import LeaderWork
import Logging
import MasterSetup
import Monitoring
import Operations
import Serving

extension HistoryTask {
    convenience init(
        _ configuration: MasterConfiguration, _ replica: Replica, _ caches: Caches, _ peers: MasterPeers,
        _ serving: ServingCertificate, _ logger: Logger
    ) {
        let surroundings = Surroundings(
            caches: caches, commit: configuration.build?.commit ?? "", query: { await peers.query($0) },
            heldAddress: { [machine = configuration.machine] in
                serving.names.sharedAddress.flatMap { machine.hasAddress($0) == true ? $0.description : nil }
            })
        self.init(replica, surroundings, logger)
    }
}
