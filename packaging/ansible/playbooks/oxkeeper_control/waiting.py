"""Says what a long step is waiting for. Ansible returns a command's output only when it ends, so a thread asks the member."""

from __future__ import annotations

import contextvars
import queue
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from .site import Failure, Site

# The first question and its answer must fit into ten seconds.
ASKING_INTERVAL_SECONDS = 8.0
ANSWER_SECONDS = 5.0
REPETITION_SECONDS = 60.0


def start_thread(work: Callable[[], None]) -> None:
    # Later releases of Ansible keep the state of a task in context variables.
    threading.Thread(target=contextvars.copy_context().run, args=[work], daemon=True).start()


@contextmanager
def announce_wait(site: Site, host: str, subject: str, ask: Callable[[], str] = str) -> Iterator[None]:
    """`ask` returns what the host is waiting for at present, or an empty text if `subject` is all that is known."""
    has_ended = threading.Event()
    answers: queue.SimpleQueue[str] = queue.SimpleQueue()

    def answer() -> None:
        try:
            answers.put(ask() or subject)
        except (Failure, OSError):
            answers.put(subject)

    def watch() -> None:
        said, said_at, is_asking = "", 0.0, False
        while not has_ended.wait(ASKING_INTERVAL_SECONDS):
            # A host that has died must not collect connections.
            if not is_asking:
                start_thread(answer)
            try:
                text, is_asking = answers.get(timeout=ANSWER_SECONDS), False
            except queue.Empty:
                text, is_asking = f"{subject}; the host does not answer", True
            if not has_ended.is_set() and (text != said or time.monotonic() - said_at >= REPETITION_SECONDS):
                site.say(f"{host}: waiting for {text}")
                said, said_at = text, time.monotonic()

    start_thread(watch)
    try:
        yield
    finally:
        has_ended.set()
