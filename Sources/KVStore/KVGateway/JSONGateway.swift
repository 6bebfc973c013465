// etcd's JSON interface (`POST /v3/kv/range` and so on), for clients without gRPC. It only translates; `EtcdService`
// makes all decisions. It must refuse requests from web pages, or any website could write keys through a browser on the
// member's machine.
import KVEtcd
import NetGRPC

package struct JSONGateway: EtcdGateway {
    package init() {}

    package func answer(_ request: PlainRequest, by service: any GRPCService) -> Bool {
        let path = request.target.prefix { $0 != "?" }
        guard path.hasPrefix(GatewayRoute.prefix) else { return false }
        guard let route = GatewayRoute.find(path) else {
            request.answer(PlainAnswer(status: 404, body: "Not Found\n"))
            return true
        }
        guard request.method == "POST" else {
            request.answer(PlainAnswer(status: 405, body: "Method Not Allowed\n"))
            return true
        }
        // Browsers send an `Origin` header with every POST, and other clients do not.
        guard request.origin == nil else {
            request.answer(GatewayError.answer(GRPCStatus(.permissionDenied, "requests of web pages are refused")))
            return true
        }
        do throws(GatewayRefusal) {
            GatewayExchange(route, request.response).begin(request, try route.messages(request.body), service)
        } catch {
            request.answer(GatewayError.answer(GRPCStatus(.invalidArgument, error.message)))
        }
        return true
    }
}
