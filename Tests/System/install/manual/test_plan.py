import unittest

from Tests.Support.Harness import Failure

from . import plan
from .pages import Command, parse, unplanned


class PlanTests(unittest.TestCase):
    def test_the_plan_names_every_command_of_the_pages(self):
        steps = [step for chapter in [plan.found, *plan.ON_CLUSTER, *plan.ALONE] for step in chapter()]
        self.assertEqual(unplanned(steps), [])

    def test_a_command_ends_with_its_quotes_and_its_document(self):
        page = "  ```sh\n  a \\\n    b   # it's b\n  c 'd\n  e'\n  f <<'END'\n  g\n  END\n  ```\n```yaml\nh\n```"
        self.assertEqual([each.text for each in parse("p", page)], ["a \\\n  b", "c 'd\ne'", "f <<'END'\ng\nEND"])

    def test_the_shown_output_must_appear(self):
        [command] = parse("p", "```console\n$ a\nsaved 3 keys ... in 9h\n...\n```")
        self.assertEqual(command, Command("p", "a", ("saved 3 keys ... in 9h", "...")))
        command.require_output("first\nsaved  41 keys to a file in 2s")
        self.assertRaises(Failure, command.require_output, "lost 3 keys to a file in 9h")
