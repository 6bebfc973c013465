"""Adopts a cluster that kubeadm has made, kills its leader, changes things, and gives it back."""

import argparse
import sys
import time
from pathlib import Path

from Tests.Support.Harness.program import exit_on_signal

from . import kubeadm
from .life import LIFE
from .machines import HERE, Lab
from .mishaps import MISHAPS
from .routine import routine
from .steps import STEPS, crowd

FURTHER = [crowd, *MISHAPS, *LIFE, routine]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", type=Path, default=HERE.parents[2] / ".build/release/tern")
    parser.add_argument("--reference", required=True, help="folders with Kubernetes' programs: A:B")
    parser.add_argument("--folder", type=Path, default=HERE.parents[2] / ".build/adopt", help="for the machines' files")
    parser.add_argument("--machines", type=int, choices=[1, 3], default=3)
    parser.add_argument("--keep", action="store_true", help="leave the machines running, for further steps")
    usual, further = (" ".join(step.__name__ for step in steps) for steps in (STEPS, FURTHER))
    parser.add_argument("steps", nargs="*", help=f"default: {usual}; also: {further}")
    options = parser.parse_args()
    named = {step.__name__: step for step in [*STEPS, *FURTHER]}
    steps = [named[name] for name in options.steps] or STEPS
    lab = Lab(options.folder.resolve(), options.machines)
    sys.stdout.reconfigure(line_buffering=True)
    exit_on_signal(1)
    try:
        if kubeadm.create in steps:
            lab.end()
            lab.boot(options.program, options.reference)
        for step in steps:
            began = time.monotonic()
            step(lab)
            print(f"ok {step.__doc__ or step.__name__} ({time.monotonic() - began:.0f} s)")
    except BaseException:
        print(f"failed; the machines' logs are in {lab.folder}/*/adopt.log and */log")
        raise
    finally:
        if not options.keep:
            lab.end()


main()
