"""The client of the modes that compare nodes. They judge no master, so they outlast one that stalls."""
from Tests.Support.Harness.waiting import UNANSWERED, Patience

from .client import Answer, Client
from .manners import PLAIN, Manner
from .servers import START_SECONDS_MAX
from .tree import JSON, get, text

# The answers of a master that is overloaded or has no leader.
UNSERVED = (429, 503, 504)


class Unserved(ConnectionError):
    """A master has answered without saying what became of the request."""


class PersistentClient(Client):
    """Repeats a request until a master serves it, and prints each failure. An attempt that failed may have taken
    effect, so a later one accepts that its object already exists, or is already gone."""
    patience: Patience = Patience(START_SECONDS_MAX, tolerated=UNANSWERED)

    def send(self, method: str, path: str, body: JSON = None, form: str = "json", user: str = "",
             master: int | None = None, token: str = "", manner: Manner = PLAIN) -> Answer:
        has_failed = False

        def attempt() -> Answer:
            nonlocal has_failed
            try:
                answer = Client.send(self, method, path, body, form, user, master, token, manner)
                if answer.code in UNSERVED:
                    raise Unserved(f"{method} {path}: {answer.code} {text(answer.body)}")
                return answer
            except UNANSWERED as error:
                has_failed = True
                print(f"not served: {error}", flush=True)
                raise

        answer = self.patience.retry(attempt)
        if has_failed and (method, answer.code) == ("POST", 409):
            return self.send("GET", f"{path.partition('?')[0]}/{get(body, 'metadata', 'name')}")
        return Answer(200) if has_failed and (method, answer.code) == ("DELETE", 404) else answer
