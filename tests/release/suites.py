"""The suites of `make release-check`, in the order in which they run."""

from dataclasses import dataclass
from enum import Enum, auto


class Subject(Enum):
    """What a suite tests."""

    # Builds what it needs from the checkout.
    SOURCES = auto()
    # Gets the packaged binary in OXKEEPER_TEST_BINARY, and finds the packages in dist/.
    PACKAGE = auto()


@dataclass(frozen=True)
class Suite:
    name: str
    subject: Subject
    # The arguments of make, if they are not just the name.
    arguments: tuple[str, ...] = ()

    def command(self) -> list[str]:
        # Without this option, make would package again whenever the commit has changed.
        reuse = ["--assume-old=package"] if self.subject is Subject.PACKAGE else []
        return ["make", *reuse, *(self.arguments or [self.name])]


def package_part(part: str) -> Suite:
    return Suite(f"package-{part}", Subject.PACKAGE, ("package-test", f"ARGS={part}"))


PACKAGE = Suite("package", Subject.SOURCES)

SUITES = [
    Suite("test", Subject.SOURCES),
    Suite("advisories", Subject.SOURCES),
    PACKAGE,
    package_part("artifacts"),
    Suite("upgrade", Subject.PACKAGE),
    Suite("test-extended", Subject.SOURCES),
    # One of its tests needs a binary with mutants.
    Suite("oracle", Subject.SOURCES),
    Suite("clients", Subject.PACKAGE),
    Suite("process", Subject.PACKAGE),
    Suite("mixed", Subject.PACKAGE),
    Suite("hadoop", Subject.PACKAGE),
    Suite("inputs", Subject.PACKAGE),
    Suite("realms", Subject.PACKAGE),
    Suite("verdicts", Subject.PACKAGE),
    Suite("runbooks", Subject.PACKAGE),
    Suite("faults", Subject.PACKAGE),
    Suite("faults-defects", Subject.PACKAGE, ("faults", "ARGS=OXKEEPER_FAULTS_CHECK=defects")),
    *map(package_part, ["roots", "libraries", "hosts", "machines", "fresh"]),
    Suite("layouts", Subject.PACKAGE),
    Suite("rehearsal", Subject.PACKAGE),
    Suite("capacity", Subject.PACKAGE),
    Suite("bench", Subject.PACKAGE),
    Suite("package-arm64", Subject.SOURCES, ("package-test", "ARCH=arm64")),
    Suite("image", Subject.SOURCES),
    Suite("fips", Subject.SOURCES),
    Suite("sim-long", Subject.SOURCES),
    Suite("fuzz", Subject.SOURCES),
]
