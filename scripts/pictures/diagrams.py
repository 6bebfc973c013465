"""The manual's diagrams, as SVG. They have a white ground of their own, so that they can be read on dark pages."""

from enum import Enum
from html import escape

WIDTH: int = 760
INK: str = "#24292f"


class Fill(Enum):
    WHITE = "#fff"
    GREY = "#f1f3f5"
    BLUE = "#d7e9ff"
    GREEN = "#d3f2dc"
    AMBER = "#ffeab8"


def text(x: float, y: float, words: str) -> str:
    """Lines that are centred on the point."""
    lines = words.splitlines()
    top = y + 4 - 8 * (len(lines) - 1)
    return "".join(f'<text x="{x:g}" y="{top + 16 * row:g}">{escape(line)}</text>' for row, line in enumerate(lines))


def box(x: int, y: int, width: int, height: int, fill: Fill, words: str = "") -> str:
    shape = f'<rect x="{x}" y="{y}" width="{width}" height="{height}" rx="4" fill="{fill.value}" stroke="#8c959f"/>'
    return shape + text(x + width / 2, y + height / 2, words)


def line(path: str, tips: int = 0) -> str:
    markers = "".join(f' marker-{end}="url(#tip)"' for end in ("end", "start")[:tips])
    return f'<path d="{path}" fill="none" stroke="{INK}"{markers}/>'


def drawing(title: str, height: int, parts: list[str]) -> str:
    head = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}"'
        f' font-family="sans-serif" font-size="13" text-anchor="middle" fill="{INK}">',
        f"<title>{escape(title)}</title>",
        '<marker id="tip" markerWidth="8" markerHeight="8" refX="8" refY="4" orient="auto-start-reverse">'
        '<path d="M0 0L8 4L0 8z"/></marker>',
        '<rect width="100%" height="100%" fill="#fff"/>',
    ]
    return "\n".join([*head, *parts, "</svg>\n"])


def machine(x: int, y: int, name: str, rows: list[tuple[Fill, str]]) -> list[str]:
    frame = [box(x, y, 200, 32 + 32 * len(rows), Fill.GREY), text(x + 100, y + 15, name)]
    return frame + [box(x + 10, y + 28 + 32 * place, 180, 26, *row) for place, row in enumerate(rows)]


def architecture() -> str:
    parts = [
        box(280, 12, 200, 30, Fill.WHITE, "kubectl, Helm, operators"),
        line("M380 42V62", 1),
        box(230, 62, 300, 30, Fill.WHITE, "virtual IP or load balancer (optional)"),
        text(480, 104, "to any master, port 6443"),
    ]
    for x, leads in ((15, False), (280, True), (545, False)):
        loops = (Fill.AMBER, "controllers, scheduler") if leads else (Fill.GREY, "(ready to take over)")
        rows = [(Fill.BLUE, "API server"), loops, (Fill.BLUE, "store")]
        parts += machine(x, 138, "master, leader" if leads else "master, follower", rows)
        parts += [line(f"M380 92V116H{x + 100}V138", 1), line(f"M380 290H{x + 100}V266", 1)]
    for x in (205, 470):
        parts += [line(f"M{x} 243h85", 2), text(x + 42, 222, "Raft\n2380")]
    for x in (115, 445):
        rows = [(Fill.GREEN, name) for name in ("kubelet", "node proxy: Services, DNS", "pod network")]
        parts += machine(x, 354, "worker", [*rows, (Fill.WHITE, "containerd, pods")])
        parts.append(line(f"M{x + 100} 290V354", 1))
    ports = "up, 6443: watches, status, heartbeats\ndown, 10250: logs, exec\ndown, 6454: webhooks"
    parts.append(text(380, 321, ports))
    parts += [line("M305 459H455", 2), text(380, 438, "VXLAN\n8472")]
    return drawing("Three masters and two workers", 526, parts)


def fencing() -> str:
    """The seconds are those of `FenceTerms`."""
    permit, watchdog, wait, end = 20, 6, 33, 43
    reset = permit + 2 * watchdog

    def x(second: int) -> int:
        return 100 + 15 * second

    def span(y: int, first: int, last: int, fill: Fill, words: str) -> str:
        return box(x(first), y, x(last) - x(first), 56, fill, words)

    parts = [
        text(50, 42, "cut-off\nworker"),
        span(14, 0, permit, Fill.GREEN, "the old pod still runs"),
        span(14, permit, reset, Fill.AMBER, "the pod is stopped,\nor the watchdog\nresets the machine"),
        span(14, reset, end, Fill.GREY, "the old pod\ncannot write"),
        text(50, 110, "masters"),
        span(82, 0, wait, Fill.GREY, "wait, and check that the worker's witnesses\nhave not allowed it to go on"),
        span(82, wait, end, Fill.GREEN, "replace the pod\non another worker"),
        line(f"M{x(0)} 156H{x(end)}", 1),
    ]
    for second, event in ((0, "last renewal of the Lease"), (permit, "the worker gives up"), (wait, "the leader acts")):
        parts += [line(f"M{x(second)} 150v12"), text(x(second), 182, f"{second} s\n{event}")]
    return drawing("The timeline of fencing", 210, parts)


def modules() -> str:
    """No row uses a row above it. Package.swift has the imports."""
    rows: list[list[tuple[int, Fill, str]]] = [
        [(730, Fill.AMBER, "tern: the executable, which calls Commands: flags and output")],
        [(730, Fill.AMBER, "Daemons: tern master, worker and kv")],
        [
            (195, Fill.BLUE, "Master\nassembles"),
            (195, Fill.GREEN, "Worker, NodeProxy\nassemble"),
            (320, Fill.AMBER, "Admin, DevCluster, Machine, Program:\nthe operator's logic"),
        ],
        [(730, Fill.AMBER, "TestCluster, LocalHosts, Drill, Envtest, ChaosCore: the test tools that ship in tern")],
        [
            (360, Fill.BLUE, "Membership, Serving, Monitoring, LeaderWork,\n"
                "Encryption, MasterSetup, Identity, Adoption, WhatIf"),
            (360, Fill.GREEN, "NetworkAgents, Supervision, NodeTrials,\nNodeSetup"),
        ],
        [
            (360, Fill.BLUE, "Operations, APIServer, Admission, Access, Kinds,\nObjects, Controllers, Scheduler"),
            (360, Fill.GREEN, "Kubelet, PodStorage, NodeHost, Pods, CRI,\nServiceRules, KernelNetwork, DNSServer"),
        ],
        [
            (360, Fill.BLUE, "KVGateway, KVEtcd, KVReplica,\nKVDisk, KVCore, Raft"),
            (360, Fill.GREY, "Health, Turns, Fencing, LocalVolumes,\nProcessLog, Polling"),
        ],
        [(730, Fill.GREY, "API, APIClient, CEL, PodStreams; the modules of Net; System")],
    ]
    parts = []
    for row, cells in enumerate(rows):
        x = 15
        for width, fill, words in cells:
            parts.append(box(x, 12 + 52 * row, width, 44, fill, words))
            x += width + 10
    return drawing("Tern's modules: no row uses a row above it", 16 + 52 * len(rows), parts)
