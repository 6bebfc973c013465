"""Makes every mutant of one Python file that differs from it in one piece of error handling. No I/O."""

import ast
import copy
import textwrap
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass


@dataclass(frozen=True)
class Vocabulary:
    """The names by which the rules recognize the parts of one operator."""

    # An expression for the errors of a request.
    failure: str
    # The functions whose calls the rules take for writes.
    writes: frozenset[str]
    # The function that lists a collection for a cache.
    relist: str
    # A text that only the classes or functions of a reconciliation contain.
    subject: str
    # An expression for the UID of the reconciled object.
    uid: str


@dataclass(frozen=True)
class Mutation:
    # `function/rule-number`
    name: str
    line: str
    source: str


@dataclass(frozen=True)
class Edit:
    """Replaces `length` statements, from the one for which a rule has returned it."""

    rule: str
    text: str
    length: int = 1


class WithoutPlantedBugs(ast.NodeTransformer):
    """Removes the branches of the example operator's bugs, so that no mutant changes only dead code."""

    def visit_Compare(self, node: ast.Compare) -> ast.AST:
        if ast.unparse(node.left).startswith("Bug."):
            return ast.Constant(isinstance(node.ops[0], ast.NotIn))
        return self.generic_visit(node)

    def visit_BoolOp(self, node: ast.BoolOp) -> ast.AST:
        self.generic_visit(node)
        constants = [value for value in node.values if isinstance(value, ast.Constant)]
        if not isinstance(node.op, ast.And) or not constants:
            return node
        if not all(constant.value for constant in constants):
            return ast.Constant(False)
        node.values = [value for value in node.values if value not in constants]
        return node if len(node.values) > 1 else node.values[0]

    def visit_IfExp(self, node: ast.IfExp) -> ast.AST:
        self.generic_visit(node)
        if isinstance(node.test, ast.Constant):
            return node.body if node.test.value else node.orelse
        return node

    def visit_If(self, node: ast.If) -> ast.AST | list[ast.stmt]:
        self.generic_visit(node)
        if isinstance(node.test, ast.Constant):
            return node.body if node.test.value else node.orelse
        return node


def called(node: ast.AST) -> set[str]:
    return {ast.unparse(call.func).split(".")[-1] for call in ast.walk(node) if isinstance(call, ast.Call)}


def block(head: str, *statements: ast.stmt | str) -> str:
    lines = [statement if isinstance(statement, str) else ast.unparse(statement) for statement in statements]
    return f"{head}:\n" + textwrap.indent("\n".join(lines) or "pass", "    ") + "\n"


class Rules:
    """The edits that are possible in one function. `owner` is its class, or the function itself."""

    def __init__(self, words: Vocabulary, function: ast.FunctionDef, owner: ast.stmt) -> None:
        self.words: Vocabulary = words
        self.parameters: list[str] = [parameter.arg for parameter in function.args.args]
        self.reconciles: bool = words.subject in ast.unparse(owner)

    def writes(self, statement: ast.stmt) -> bool:
        return bool(called(statement) & self.words.writes) and "'GET'" not in ast.unparse(statement)

    def edits(self, statement: ast.stmt, following: ast.stmt | None) -> Iterator[Edit]:
        if isinstance(statement, ast.Try):
            yield from self.handlers(statement)
        if isinstance(statement, ast.If) and self.reconciles and any(map(self.writes, statement.body)):
            yield from self.memories(statement)
        if isinstance(statement, ast.Expr | ast.Assign):
            yield from self.errors(statement)
        if isinstance(statement, ast.Expr | ast.Assign) and self.words.relist in called(statement):
            key = f"({', '.join(self.parameters)},)"
            yield Edit("skip-relist", block(f"if {key} not in MEMORY", statement, f"MEMORY.add({key})"))
        if isinstance(statement, ast.For) and ".keys() - " in ast.unparse(statement.iter):
            yield Edit("skip-vanished", "pass")
        if following and self.writes(statement) and self.writes(following):
            yield Edit("swap", f"{ast.unparse(following)}\n{ast.unparse(statement)}", length=2)

    def errors(self, statement: ast.stmt) -> Iterator[Edit]:
        if self.writes(statement):
            yield Edit("swallow", block("try", statement) + block(f"except {self.words.failure}", "pass"))
        strict = copy.deepcopy(statement)
        for call in ast.walk(strict):
            if isinstance(call, ast.Call) and any(keyword.arg == "accept" for keyword in call.keywords):
                call.keywords = [keyword for keyword in call.keywords if keyword.arg != "accept"]
                yield Edit("not-idempotent", ast.unparse(strict))

    def handlers(self, statement: ast.Try) -> Iterator[Edit]:
        for index, handler in enumerate(statement.handlers):
            if handler.type is None or ast.unparse(handler.type) != self.words.failure:
                continue
            bodies: list[tuple[str, list[ast.stmt]]] = [("drop-retry", [ast.Raise()])]
            for dropped in handler.body:
                if "print" not in called(dropped):
                    bodies.append(("drop-step", [step for step in handler.body if step is not dropped]))
            for rule, body in bodies:
                changed = copy.deepcopy(statement)
                changed.handlers[index].body = body or [ast.Pass()]
                yield Edit(rule, ast.unparse(changed))

    def memories(self, statement: ast.If) -> Iterator[Edit]:
        """A set in memory decides whether a step is due: alone, or along with the test and before the step succeeds."""
        # These parameters tell apart the steps that share one function.
        tested = {name.id for name in ast.walk(statement.test) if isinstance(name, ast.Name)}
        names = sorted(tested & {"role", "fields"})
        key = f"repr([{', '.join([self.words.uid, *names])}])"
        rest = block("else", *statement.orelse) if statement.orelse else ""
        yield Edit("only-in-memory", block(f"if {key} not in MEMORY", *statement.body, f"MEMORY.add({key})") + rest)
        test = f"if ({ast.unparse(statement.test)}) and {key} not in MEMORY"
        yield Edit("done-too-early", block(test, f"MEMORY.add({key})", *statement.body) + rest)


def blocks(node: ast.AST) -> Iterator[list[ast.stmt]]:
    for inner in ast.walk(node):
        for field in ("body", "orelse"):
            if isinstance(statements := getattr(inner, field, None), list):
                yield statements


def text(tree: ast.AST) -> str:
    return f"MEMORY = set()\n{ast.unparse(tree)}\n"


def normalized(source: str) -> str:
    """The correct file in the form of its mutants."""
    return text(WithoutPlantedBugs().visit(ast.parse(source)))


def mutations(source: str, words: Vocabulary) -> Iterator[Mutation]:
    tree = WithoutPlantedBugs().visit(ast.parse(source))
    numbers: Counter[str] = Counter()
    seen: set[str] = set()
    functions = [(node, top) for top in tree.body for node in ast.walk(top) if isinstance(node, ast.FunctionDef)]
    for function, owner in functions:
        rules = Rules(words, function, owner)
        for statements in list(blocks(function)):
            original = list(statements)
            for index, statement in enumerate(original):
                for edit in list(rules.edits(statement, next(iter(original[index + 1 :]), None))):
                    kind = f"{function.name}/{edit.rule}"
                    statements[index : index + edit.length] = ast.parse(edit.text).body
                    mutated = text(tree)
                    statements[:] = original
                    if mutated not in seen:
                        seen.add(mutated)
                        numbers[kind] += 1
                        yield Mutation(f"{kind}-{numbers[kind]}", ast.unparse(statement).splitlines()[0], mutated)
