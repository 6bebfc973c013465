// Signs the kubeconfig in `kube-public/cluster-info` with each bootstrap token. By its token's signature,
// `kubeadm join` knows that it has found the right cluster.
import API

struct BootstrapSignerLoop: ControllerArea {
    private static let key: String = "kube-public/cluster-info"
    private static let prefix: String = "jws-kubeconfig-"
    private let caches: Caches
    private let loop: Loop

    init(_ setup: ControllerSetup) {
        caches = setup.caches
        loop = Loop("bootstrap-signer-controller", setup, width: 1, seed: { [Self.key] }) {
            [caches = setup.caches, sign = setup.options.signDetached] key, leader in
            guard let sign, let old = caches.clusterInfo.get(key), let text = old["data", "kubeconfig"]?.string else {
                return ReconcileResult()
            }
            var wanted: [String: String] = [:]
            for token in caches.bootstrapTokens.all where token.expiration ?? .max > leader.now() {
                if let secret = token.signingKey { wanted[Self.prefix + token.id] = sign(text, token.id, secret) }
            }
            let present: [String] = (old["data"]?.object ?? [:]).map { $0.key }.filter { $0.hasPrefix(Self.prefix) }
            var new: JSON = old
            for name in present + wanted.keys.sorted() { new["data", name] = wanted[name].map { .string($0) } }
            return await leader.perform(new == old ? [] : [.update(.configMaps, new)])
        }
    }

    func registerHandlers() {
        caches.clusterInfo.onChange { [loop] _, _, _ in loop.enqueue(Self.key) }
        caches.bootstrapTokens.onChange { [loop] _, _, _ in loop.enqueue(Self.key) }
    }
}
