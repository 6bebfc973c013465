// The kubelet's endpoint for the volumes of deleted claims, which `tern undelete` and `tern volume erase` call through
// a master.
import API
import LocalVolumes
import NetHTTP
import PodStorage

extension KubeletService {
    /// `name` is that of a volume, or nil for the list.
    func serveKeptVolumes(_ request: HTTPRequest, _ response: HTTPResponseWriter, name: String?) async {
        let store: LocalVolumeStore = executor.volumes.local
        do {
            switch (request.method, name) {
            case ("GET", nil):
                let (kept, idle): ([KeptVolume], [KeptVolume]) = try await (store.keptVolumes(), store.idleVolumes())
                response.json(200, ["items": .array(kept.map(\.tree)), "idle": .array(idle.map(\.tree))])
            case ("PUT", let name?):
                response.json(200, ["isSetAside": .bool(try await store.release(name, claim: nil))])
            case ("POST", let name?): response.json(200, ["isFound": .bool(try await store.bringBack(name))])
            case ("DELETE", let name?): response.json(200, ["isFound": .bool(try await store.erase(name))])
            default: response.plain(405, "405: Method Not Allowed")
            }
        } catch { response.plain(error is VolumeError ? 400 : 500, "\(error)") }
    }
}
