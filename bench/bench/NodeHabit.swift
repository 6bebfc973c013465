// How simulated nodes show that they live, and the grace period that the masters get for them. Pure.

struct NodeHabit: Sendable {
    var sendsHeartbeats: Bool = false
    var renewalMilliseconds: Int64
    /// Up to so much is added to each pause between renewals.
    var jitterMilliseconds: Int64 = 0
    var leaseSeconds: Int
    /// Nil: the masters' default.
    var graceSeconds: Int?
    /// The masters count a node without a version as one of Tern's (`JSON.isStockNode`).
    var kubeletVersion: String = ""
    /// Whether pods are created with their node, which halves their writes.
    var skipsScheduler: Bool = false

    /// Tern's worker with its defaults.
    static let worker: NodeHabit = NodeHabit(sendsHeartbeats: true, renewalMilliseconds: 60_000, leaseSeconds: 240)

    /// The defaults of Kubernetes' kubelet and node controller.
    static let stock: NodeHabit = NodeHabit(
        renewalMilliseconds: 10_000, jitterMilliseconds: 400, leaseSeconds: 40, graceSeconds: 50)

    /// For a fill that is saved. Rare renewals leave the cores to the pods. Masters wait for a stock kubelet as long as
    /// its Lease lasts, so a later run with the default grace period has 5 minutes to connect all nodes.
    static let saved: NodeHabit = NodeHabit(
        renewalMilliseconds: 600_000, leaseSeconds: 300, graceSeconds: 3000, kubeletVersion: "v1.36.0",
        skipsScheduler: true)
}
