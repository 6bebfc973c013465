// The WebSocket subprotocols of exec and attach.

/// The subprotocols of remote commands that the kubelet speaks, best first.
package enum RemoteCommandProtocol: String, Sendable, CaseIterable {
    case v5 = "v5.channel.k8s.io"
    case v4 = "v4.channel.k8s.io"
    case v4Text = "v4.base64.channel.k8s.io"
    case v1 = "channel.k8s.io"
    case v1Text = "base64.channel.k8s.io"
    /// The client offered no subprotocol.
    case unnamed = ""

    /// Whether data is sent as base64 in text messages.
    package var isText: Bool { self == .v4Text || self == .v1Text }
    /// Whether the command's result is sent as a Status object. Older protocols send only its message.
    var hasStatus: Bool { self == .v5 || self == .v4 || self == .v4Text }
    /// The subprotocol's name in the response; nil if the client offered none.
    package var name: String? { rawValue.isEmpty ? nil : rawValue }

    package static func choose(_ offered: [String]) -> Self? {
        offered.isEmpty ? .unnamed : allCases.first { offered.contains($0.rawValue) }
    }
}
