"""Sends the same seeded actions to Tern and to Kubernetes, and prints where they differ.

Exit status: 0 without a difference, 1 with one, 2 if the twin could not run.
"""
import argparse
import http.client
import math
import random
import signal
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, chdir
from pathlib import Path
from subprocess import TimeoutExpired

from . import accepted, definitions, kinds, manifests, references
from .answers import Answers
from .charts import Charts
from .compare import Aspect
from .drivers import Drivers
from .exchanges import Exchanges
from .judged import Judged
from .masters import Tern
from .node import Nodes
from .search import Limits, Search, Tally
from .servers import ControlPlane, Kubernetes
from .settled import Settled
from .stock import Cluster
from .walks import Source

NODE_MODES = {"node": Nodes, "drivers": Drivers}


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="sh Tests/System/twin/run.sh", description=__doc__)
    parser.add_argument("--fetched", type=Path, required=True, help=argparse.SUPPRESS)
    parser.add_argument("--reference", type=Path, metavar="FOLDER",
                        help="programs that replace those of Kubernetes 1.34, such as a kube-apiserver 1.36")
    parser.add_argument("--program", type=Path, default=Path(".build/release/tern"), help="the program of Tern")
    parser.add_argument("--mode", choices=["answers", "protocol", "rules", "states", "charts", *NODE_MODES],
                        default="answers",
                        help="compare the API's answers, its TLS, discovery and encodings, its answers after a change "
                             "of a rule, the controllers' states, Helm's releases, pods, or plugins")
    parser.add_argument("--masters", type=int, choices=[1, 3], default=3, help="of Tern; the third one lags")
    parser.add_argument("--then-protocol", type=int, metavar="STEPS",
                        help="after the mode answers, play the mode protocol on the same servers")
    parser.add_argument("--then-rules", metavar="KINDS",
                        help="after the mode answers, play one walk of the mode rules on the same servers")
    parser.add_argument("--charts", type=Path, help="for the mode charts: a folder with NAME/old and NAME/new")
    parser.add_argument("--itself", action="store_true", help="compare Kubernetes with a second Kubernetes")
    parser.add_argument("--seed", type=int, default=random.randrange(10**9), help="of the first walk; default: random")
    parser.add_argument("--steps", type=int, default=2000, help="start no walk after this many actions")
    parser.add_argument("--seconds", type=float, default=math.inf, help="start no walk after this time")
    parser.add_argument("--shrink-seconds", type=float, default=30, help="the time for shrinking one difference")
    parser.add_argument("--kinds", default="", help="comma-separated, such as Deployment,Custom; default: all")
    parser.add_argument("--objects", choices=["valid", "schema", "all"], default="valid", help="how objects are made")
    parser.add_argument("--ignore", type=Aspect, choices=list(Aspect), action="append", default=[],
                        help="leave this out of the comparison; may be repeated")
    parser.add_argument("--keep-going", action="store_true", help="print each distinct difference once, and count it")
    options = parser.parse_args()
    if (options.then_rules or options.then_protocol) and options.mode != "answers":
        parser.error("--then-rules and --then-protocol need the mode answers")
    if options.masters == 1 and (options.then_rules or options.mode == "rules"):
        parser.error("the mode rules needs three masters")
    return options


def _start(options: argparse.Namespace, stack: ExitStack) -> list[ControlPlane]:
    """The control plane under test, then the reference."""
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="twin-")))
    place = (options.reference, folder / "tested")
    program = options.program.absolute()
    tested = Kubernetes(*place, "127.0.0.2") if options.itself else Tern(program, *place, options.masters)
    planes: list[ControlPlane] = [tested, Kubernetes(options.reference, folder / "reference", "127.0.0.3")]
    for plane in planes:
        stack.callback(plane.end)
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda plane: plane.start(), planes))
    return planes


def _sources(options: argparse.Namespace, planes: list[ControlPlane]) -> list[Source]:
    found = manifests.sources() + definitions.sources() + kinds.sources(planes[1].client)
    found = [source for source in found if options.objects in ("all", source.objects)]
    names, wanted = {source.name for source in found}, set(filter(None, options.kinds.split(",")))
    if unknown := wanted - names - {source.full_name for source in found}:
        raise RuntimeError(f"no such kind: {', '.join(sorted(unknown))}. The kinds are {', '.join(sorted(names))}")
    return [source for source in found if not wanted or wanted & {source.name, source.full_name}]


def _mode(options: argparse.Namespace, planes: list[ControlPlane]) -> Tally:
    limits = Limits(options.steps, options.seconds, options.shrink_seconds, options.keep_going)
    listed = [] if options.itself else accepted.read(references.is_older(options.reference / "kube-apiserver"))
    if options.mode == "protocol":
        return Exchanges(planes, listed, limits)
    if options.mode == "states":
        return Settled(planes, list(filter(None, options.kinds.split(","))), listed, limits)
    if options.mode == "rules":
        return Judged(planes, list(filter(None, options.kinds.split(","))), listed, limits)
    if options.mode == "charts":
        return Charts(planes, options.charts, listed, limits)
    answers = Answers(planes, _sources(options, planes), Aspect.MANAGED_FIELDS not in options.ignore)
    return Search(answers, listed, set(options.ignore), limits)


def _nodes(options: argparse.Namespace, stack: ExitStack) -> Tally:
    program = options.program.absolute()
    stack.enter_context(chdir(stack.enter_context(tempfile.TemporaryDirectory(prefix="twin-"))))
    cluster = Cluster(program, options.reference)
    stack.callback(cluster.end)
    cluster.start()
    limits = Limits(options.steps, options.seconds, 0, options.keep_going)
    listed = accepted.read(references.is_older(options.reference / "kubelet"))
    return NODE_MODES[options.mode](cluster, listed, limits)


def _search(options: argparse.Namespace, stack: ExitStack) -> bool:
    """Whether the servers agreed."""
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="twin-")))
    options.reference = references.gathered(options.fetched, options.reference, folder)
    planes = [] if options.mode in NODE_MODES else _start(options, stack)
    agreed = _run(_mode(options, planes) if planes else _nodes(options, stack), options.seed, planes)
    if options.then_protocol:
        following = argparse.Namespace(**vars(options) | {"mode": "protocol", "steps": options.then_protocol})
        agreed &= _run(_mode(following, planes), options.seed, planes)
    if options.then_rules:
        following = argparse.Namespace(**vars(options) | {"mode": "rules", "steps": 1, "kinds": options.then_rules})
        agreed &= _run(_mode(following, planes), options.seed, planes)
    return agreed


def _run(search: Tally, seed: int, planes: list[ControlPlane]) -> bool:
    print(f"from seed {seed}", flush=True)
    try:
        search.run(seed)
    except (OSError, http.client.HTTPException, RuntimeError):
        for plane in planes:
            plane.processes.check()
        raise
    finally:
        print("\n" + search.summary())
    return not search.findings


def main() -> int:
    options = _options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        with ExitStack() as stack:
            return 0 if _search(options, stack) else 1
    except (OSError, http.client.HTTPException, RuntimeError, TimeoutExpired, KeyboardInterrupt) as error:
        print(f"twin: {str(error) or 'interrupted'}", file=sys.stderr)
        return 2


sys.exit(main())
