"""Configurations as the manual prints them, so that a harness runs the text that an operator copies."""

import re
import textwrap
from pathlib import Path

from . import Failure

DOCS: Path = Path(__file__).resolve().parents[3] / "docs"
BLOCK: re.Pattern[str] = re.compile(r"^ *```(.*)\n((?:.*\n)*?) *```$", re.MULTILINE)


def block(page: str, language: str, replacements: dict[str, str]) -> str:
    """The page's one block in that language, with the reader's own values in place of the examples."""
    found = [each[2] for each in BLOCK.finditer((DOCS / page).read_text()) if each[1] == language]
    if len(found) != 1:
        raise Failure(f"{page} has {len(found)} blocks of {language}, and not one")
    text = textwrap.dedent(found[0])
    for example, own in replacements.items():
        if example not in text:
            raise Failure(f"the block of {language} in {page} lacks {example}")
        text = text.replace(example, own)
    return text


def number(page: str, row: str) -> int:
    """The first number in the table's row whose first cell is `row`."""
    found = re.search(rf"^\| {re.escape(row)} \|\D*(\d+)", (DOCS / page).read_text(), re.MULTILINE)
    if not found:
        raise Failure(f"{page} has no row '{row}' with a number")
    return int(found[1])
