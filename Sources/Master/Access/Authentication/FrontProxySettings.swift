// Front proxies authenticate clients themselves and name the user in headers, as kube-apiserver does for aggregated
// APIs. They need a client certificate of the front proxies' own CA. Without it the headers have no effect.
import API
import Objects

/// The `--requestheader-...` flags of kube-apiserver, with the values that kubeadm gives them.
package struct FrontProxySettings: Sendable, Equatable {
    /// The allowed common names of certificates; empty allows every certificate of the CA.
    package var allowedNames = ["front-proxy-client"]
    package var userHeaders = ["X-Remote-User"]
    package var uidHeaders = ["X-Remote-Uid"]
    package var groupHeaders = ["X-Remote-Group"]
    package var extraPrefixes = ["X-Remote-Extra-"]

    package init() {}

    /// The user in a front proxy's headers; nil if its certificate may not name users, or if the headers name none.
    func user(_ proxy: FrontProxy) -> UserInfo? {
        guard allowedNames.isEmpty || allowedNames.contains(proxy.commonName) else { return nil }
        let headers = proxy.headers.map { (name: $0.name.lowercased(), value: $0.value) }
        func values(_ names: [String]) -> [String] {
            names.flatMap { name in headers.filter { $0.name == name.lowercased() && !$0.value.isEmpty }.map(\.value) }
        }
        guard let name = values(userHeaders).first else { return nil }
        var user = UserInfo(name: name, uid: values(uidHeaders).first ?? "", groups: values(groupHeaders))
        for prefix in extraPrefixes.map({ $0.lowercased() }) {
            for header in headers where header.name.hasPrefix(prefix) {
                let key = HeaderKey.unescaped(String(header.name.dropFirst(prefix.count)))
                user.extra[key, default: []].append(header.value)
            }
        }
        return user
    }
}
