"""The parts of a fault, and how a seed composes them. This module has no I/O and reads no clock.

A part says what is done to the cluster. It never says whether users suffer, because only the workload knows that.
"""

import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import Enum

MASTERS: tuple[str, ...] = ("m1", "m2", "m3")
WORKERS: tuple[str, ...] = ("w1", "w2")
MACHINES: tuple[str, ...] = MASTERS + WORKERS
# The ends of a flow that are no machines: the switch, with its clients and its name server, and the pods.
OUTSIDE: str = "sw"
PODS: str = "pods"
# A spare path that loses this share of its packets would not carry the load.
UNFIT_PERCENT: int = 50
SECOND_PART_CHANCE: float = 0.3

Flow = tuple[str, str]


class Port(Enum):
    """The numbers in the words of nftables, and both sides of the traffic."""

    ANY = ("", MACHINES, MACHINES)
    STORE = ("2380", MASTERS, MASTERS)
    API = ("6443", MASTERS, MACHINES)
    KUBELET = ("10250", WORKERS, MASTERS)
    TUNNEL = ("8472", WORKERS, WORKERS)
    NODE_PORTS = ("30000-32767", WORKERS, (*MACHINES, OUTSIDE))
    UPSTREAM_DNS = ("53", WORKERS, (OUTSIDE,))
    POD_DNS = ("53", WORKERS, (PODS,))
    POD_API = ("443", WORKERS, (PODS,))

    def __init__(self, numbers: str, hosts: tuple[str, ...], peers: tuple[str, ...]) -> None:
        self.numbers, self.hosts, self.peers = numbers, hosts, peers


class Direction(Enum):
    IN = "from"
    OUT = "to"
    BOTH = "from and to"


@dataclass(frozen=True)
class Drop:
    """The network loses packets between some hosts and their peers."""

    hosts: tuple[str, ...]
    peers: tuple[str, ...]
    port: Port
    direction: Direction = Direction.BOTH
    above_bytes: int = 0
    percent: int = 100

    def __str__(self) -> str:
        size = f" above {self.above_bytes} bytes" if self.above_bytes else ""
        port = f" of port {self.port.numbers}" if self.port.numbers else ""
        ends = f"{'+'.join(self.hosts)} {self.direction.value} {'+'.join(self.peers)}"
        return f"drop {self.percent} % of the packets{size}{port}: {ends}"

    @property
    def flows(self) -> list[Flow]:
        """Each sender with its receiver."""
        inward = [(peer, host) for host in self.hosts for peer in self.peers if peer != host]
        outward = [(host, peer) for peer, host in inward]
        flows = {Direction.IN: inward, Direction.OUT: outward, Direction.BOTH: inward + outward}
        return sorted(set(flows[self.direction]))

    @property
    def spare_flows(self) -> list[Flow]:
        """The flows that a fail-over needs, and that are now unfit: among masters, and from or to a master's API."""

        def is_needed(flow: Flow) -> bool:
            masters, workers = (sum(end in group for end in flow) for group in (MASTERS, WORKERS))
            is_store = masters == 2 and self.port in (Port.ANY, Port.STORE)
            return is_store or (masters == workers == 1 and self.port in (Port.ANY, Port.API))

        return list(filter(is_needed, self.flows)) if self.percent >= UNFIT_PERCENT else []


class Resource(Enum):
    """What happens, on which hosts it can, and whether that alone uses up a reserve or a spare machine."""

    POWER = ("cut the power of", MACHINES, True)
    PROCESSOR = ("freeze", MACHINES, True)
    DESCRIPTORS = ("exhaust the descriptors of", MACHINES, True)
    PROCESS_IDS = ("exhaust the process IDs of", MACHINES, True)
    BLOCKS = ("fill the disk of", MASTERS, True)
    INODES = ("exhaust the inodes of", MASTERS, True)
    DISK = ("hang the disk of", MASTERS, True)
    POD_FOLDER = ("make the pods' folder read-only on", WORKERS, False)
    LOG_FOLDER = ("make the pods' logs read-only on", WORKERS, False)
    RUNTIME = ("stop the container runtime of", WORKERS, False)
    SCHEDULING = ("taint", WORKERS, False)
    DEFAULT_ROUTE = ("delete the default route of", WORKERS, False)
    GATEWAY = ("drop the outside traffic of", WORKERS, False)
    EGRESS = ("drop the outside traffic of the pods on", WORKERS, False)
    ROUTING_RULE = ("route into a VPN all traffic of", WORKERS, False)
    LOCAL_PORTS = ("exhaust the local ports of", WORKERS, False)
    SLOW_DISK = ("slow down the syncs of", MASTERS, False)
    FORWARDED = ("drop the forwarded packets of", WORKERS, False)
    MASQUERADING = ("end the masquerading of", WORKERS, False)
    CONNECTIONS = ("drop most new connections of", WORKERS, False)
    ADDRESS = ("change the address of", WORKERS, False)
    POD_LINKS = ("take down the pods' links on", WORKERS, False)
    POD_ADDRESSES = ("leak the pod addresses of", WORKERS, False)
    RESOLVER = ("name a dead name server on", WORKERS, False)
    UPSTREAM = ("answer SERVFAIL to", WORKERS, False)
    RUNC = ("break the runc of", WORKERS, False)
    PLUGINS = ("hide the CNI plugins of", WORKERS, False)
    CORDON = ("cordon", WORKERS, False)

    def __init__(self, words: str, hosts: tuple[str, ...], is_reserve: bool) -> None:
        self.words, self.hosts, self.is_reserve = words, hosts, is_reserve


@dataclass(frozen=True)
class Break:
    """A resource of some hosts runs out or stops working."""

    hosts: tuple[str, ...]
    resource: Resource

    def __str__(self) -> str:
        return f"{self.resource.words} {'+'.join(self.hosts)}"


class Setup(Enum):
    RULES = "nftables tables"
    TUNNEL = "tunnel device"
    ROUTES = "routes to pods"
    FORWARDING = "forwarding"


@dataclass(frozen=True)
class Wipe:
    """Something that a worker has made in its kernel is deleted."""

    hosts: tuple[str, ...]
    setup: Setup

    def __str__(self) -> str:
        return f"delete the {self.setup.value} of {'+'.join(self.hosts)}"


NODES: str = "/api/v1/nodes"
# Tern has made every object of these collections.
COLLECTIONS: tuple[str, ...] = (
    NODES,
    "/api/v1/namespaces/default/services",
    "/api/v1/namespaces/kube-system/services",
    "/api/v1/namespaces/standing/serviceaccounts",
    "/api/v1/namespaces/kube-system/configmaps",
    "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices",
    "/apis/discovery.k8s.io/v1/namespaces/standing/endpointslices",
    "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases",
    "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
    "/apis/rbac.authorization.k8s.io/v1/clusterroles",
)


@dataclass(frozen=True)
class Delete:
    """Objects of a collection are deleted: all, or the one at `position`, counted round the sorted names."""

    collection: str
    position: int | None

    def __str__(self) -> str:
        return f"delete {'all' if self.position is None else f'object {self.position}'} of {self.collection}"

    @property
    def hosts(self) -> tuple[str, ...]:
        return WORKERS if self.collection == NODES else ()


@dataclass(frozen=True)
class Admit:
    """A webhook's server closes each connection at once, or holds it until the time-out."""

    resources: tuple[str, ...]
    hang_seconds: int
    fails_closed: bool

    def __str__(self) -> str:
        server = f"hangs for {self.hang_seconds} s" if self.hang_seconds else "is down"
        policy = "closed" if self.fails_closed else "open"
        return f"a webhook for {'+'.join(self.resources)} {server} and fails {policy}"

    @property
    def hosts(self) -> tuple[str, ...]:
        return ()


Part = Drop | Break | Wipe | Delete | Admit


def takes_spare(part: Part) -> bool:
    """Whether the part, while it lasts, leaves a spare path unfit or a reserve empty."""
    if isinstance(part, Drop):
        return bool(part.spare_flows)
    return isinstance(part, Break) and part.resource.is_reserve


def suspects(parts: Sequence[Part]) -> frozenset[str]:
    """The machines that may be blamed. Both ends of a single link may, but not the many peers that miss one host."""
    links = [part.peers for part in parts if isinstance(part, Drop) and len(set(part.peers) - set(part.hosts)) == 1]
    return frozenset(host for hosts in [*links, *(part.hosts for part in parts)] for host in hosts)


def stopped(parts: Sequence[Part]) -> frozenset[str]:
    """The machines on which no user can run."""
    stops = (Resource.POWER, Resource.PROCESSOR)
    breaks = [part for part in parts if isinstance(part, Break) and part.resource in stops]
    return frozenset(host for part in breaks for host in part.hosts)


class Composer:
    """Draws a fault. `masters` begins with the leader, so a seed strikes the same roles whichever master leads.

    parts = Composer(8200, ["m2", "m1", "m3"]).fault()
    """

    def __init__(self, seed: int, masters: Sequence[str]) -> None:
        self.chance, self.order = random.Random(seed), [*masters, *WORKERS, OUTSIDE, PODS]

    def fault(self) -> list[Part]:
        """One or two parts, in the order in which they strike: those that need the API come first."""
        parts = [self._part()]
        if self.chance.random() < SECOND_PART_CHANCE:
            while self._collide(parts[0], second := self._part()):
                pass
            parts.append(second)
        return sorted(parts, key=self._rank)

    @staticmethod
    def _collide(one: Part, other: Part) -> bool:
        """Two parts inside one host could keep each other from striking or healing."""
        return not isinstance(one, Drop) and not isinstance(other, Drop) and bool(set(one.hosts) & set(other.hosts))

    @staticmethod
    def _rank(part: Part) -> int:
        is_taint = isinstance(part, Break) and part.resource in (Resource.SCHEDULING, Resource.CORDON)
        return -1 if is_taint else [Delete, Admit, Wipe, Break, Drop].index(type(part))

    def _part(self) -> Part:
        makers: list[Callable[[], Part]] = [self._drop, self._break, self._wipe, self._delete, self._admit]
        return self.chance.choices(makers, weights=[42, 49, 5, 10, 15])[0]()

    def _among(self, group: Sequence[str]) -> list[str]:
        return [name for name in self.order if name in group]

    def _hosts(self, group: Sequence[str]) -> tuple[str, ...]:
        """One host, and sometimes a second one of its kind."""
        first = self.chance.choice(self._among(group))
        others = [name for name in self._among(MASTERS if first in MASTERS else WORKERS) if name != first]
        return (first, self.chance.choice(others)) if self.chance.random() < 0.25 else (first,)

    def _drop(self) -> Drop:
        port = self.chance.choices(list(Port), weights=[6, 4, 3, 1, 3, 2, 1, 1, 1])[0]
        hosts = self._hosts(port.hosts)
        peers = self._peers(port, hosts)
        direction = Direction.IN if peers == (PODS,) else self.chance.choice(list(Direction))
        has_large_packets = port not in (Port.UPSTREAM_DNS, Port.POD_DNS, Port.POD_API)
        size = self.chance.choice([0, 0, 0, 1000, 1400]) if has_large_packets else 0
        return Drop(hosts, peers, port, direction, size, self.chance.choice([100, 100, 100, 50, 20]))

    def _peers(self, port: Port, hosts: tuple[str, ...]) -> tuple[str, ...]:
        """The outside clients never lose a port alone, because no machine of the cluster could notice that."""
        everybody = self._among(port.peers)
        if not set(everybody) <= set(MACHINES):
            return tuple(everybody)
        others = [name for name in everybody if (name,) != hosts]
        kinds = [[name for name in others if name in kind] for kind in (MASTERS, WORKERS)]
        choices = [[self.chance.choice(others)], *filter(None, kinds), others]
        if port in (Port.ANY, Port.API):
            choices.append([*others, OUTSIDE])
        return tuple(self.chance.choice(choices))

    def _break(self) -> Break:
        resource = self.chance.choice(list(Resource))
        return Break(self._hosts(resource.hosts), resource)

    def _wipe(self) -> Wipe:
        return Wipe(self._hosts(WORKERS), self.chance.choice(list(Setup)))

    def _delete(self) -> Delete:
        return Delete(self.chance.choice(COLLECTIONS), self.chance.choice([None, self.chance.randrange(100)]))

    def _admit(self) -> Admit:
        resources = self.chance.choice([
            ("*",), ("*/*",), ("configmaps",), ("pods",), ("pods/binding", "bindings"), ("pods/status",),
            ("replicasets",), ("nodes", "nodes/status", "leases"), ("events",)])
        return Admit(resources, self.chance.choice([0, 0, 1, 30]), self.chance.random() < 0.6)
