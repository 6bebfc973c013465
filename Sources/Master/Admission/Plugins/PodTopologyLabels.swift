// The admission plugin PodTopologyLabels: copies the node's zone and region labels to a pod when the pod is bound to
// the node or created on it.
import API
import Kinds
import Objects

package struct PodTopologyLabels: AdmissionPlugin {

    package func admit(_ write: inout WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard write.operation == .create, write.isCore("pods") else { return }
        let node = write.object["spec", "nodeName"]?.string ?? ""
        if !node.isEmpty {
            TopologyLabels.copy(from: reader.get(.nodes, namespace: nil, name: node), to: &write.object)
        }
    }
}
