"""Makes the manual's pictures. Those of the drill and the dashboard start a cluster, and need root and chromium."""

import argparse
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

import diagrams

ROOT: Path = Path(__file__).resolve().parents[2]
DOCS: Path = ROOT / "docs"
BROWSER: tuple[str, ...] = (
    "chromium",
    "--headless",
    "--no-sandbox",
    "--disable-gpu",
    "--hide-scrollbars",
    "--disable-lcd-text",
    "--log-level=3",
    # The page is a file, so the browser needs no network.
    "--no-proxy-server",
    "--disable-background-networking",
    "--host-resolver-rules=MAP * ~NOTFOUND",
)


def drill(program: Path) -> None:
    """The top of the report of a real drill. One that fails leaves the old picture."""
    with tempfile.TemporaryDirectory(prefix="tern-picture-") as folder:

        def run(*words: str | Path) -> None:
            subprocess.run(words, cwd=folder, check=True, timeout=900)

        tern = shutil.copy(program, f"{folder}/tern")
        try:
            run(tern, "up")
            run(tern, "drill", "--yes", "--report", "drill.html")
        finally:
            run(tern, "down", "--remove")
        page = f"file://{folder}/drill.html"
        run(*BROWSER, f"--user-data-dir={folder}/chromium", "--window-size=900,916", "--screenshot=drill.png", page)
        shutil.copyfile(f"{folder}/drill.png", DOCS / "operate/drill.png")


def dashboard(program: Path) -> None:
    script, picture = ROOT / "Tests/Health/dashboard.py", DOCS / "operate/dashboard.png"
    subprocess.run([sys.executable, "-B", script, "--program", program, "--picture", picture], check=True)


DIAGRAMS: dict[str, tuple[Path, Callable[[], str]]] = {
    "architecture": (DOCS / "architecture.svg", diagrams.architecture),
    "modules": (DOCS / "internals/modules.svg", diagrams.modules),
    "fencing": (DOCS / "operate/fencing.svg", diagrams.fencing),
}
SCREENSHOTS: dict[str, Callable[[Path], None]] = {"drill": drill, "dashboard": dashboard}


def main() -> None:
    known = [*DIAGRAMS, *SCREENSHOTS]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", type=Path, default=Path(".build/debug/tern"), help="the tern to show")
    parser.add_argument("names", nargs="*", default=known, help=f"any of {', '.join(known)}; by default all")
    options = parser.parse_args()
    for name in options.names:
        if name not in known:
            parser.error(f"there is no picture '{name}'; choose from {', '.join(known)}")
        if name in SCREENSHOTS and not (shutil.which("chromium") and options.program.is_file()):
            parser.error(f"the picture '{name}' needs chromium and {options.program}")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(2))
    for name in options.names:
        if name in DIAGRAMS:
            file, draw = DIAGRAMS[name]
            file.write_text(draw())
        else:
            SCREENSHOTS[name](options.program)


if __name__ == "__main__":
    try:
        main()
    except subprocess.SubprocessError as error:
        sys.exit(f"FAILED: {error}")
