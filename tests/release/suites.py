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


def packaged(*names: str) -> list[Suite]:
    return [Suite(name, Subject.PACKAGE) for name in names]


PACKAGE = Suite("package-build", Subject.SOURCES, ("package",))

# The jobs that every release needs. After the build, the quick ones come first, so that a fix invalidates few passes.
JOBS = {
    "package": [
        Suite("advisories", Subject.SOURCES),
        PACKAGE,
        *map(package_part, ["artifacts", "roots", "machines", "libraries"]),
        Suite("image", Subject.SOURCES),
    ],
    "operations": [
        Suite("runbooks-named", Subject.PACKAGE, ("runbooks", "ARGS=OXKEEPER_RUNBOOKS=named")),
        *packaged("verdicts"),
        Suite("faults-named", Subject.PACKAGE, ("faults", "ARGS=OXKEEPER_FAULTS=named")),
    ],
    "peers": packaged("upgrade", "oracle", "hadoop", "mixed"),
    "hosts": [
        Suite(
            "hosts-main",
            Subject.PACKAGE,
            ("package-test", "ARGS=hosts:formats,tutorial,upgrade,restore hosts:debian13"),
        ),
        *packaged("rehearsal"),
    ],
    "arm64": [Suite("package-arm64", Subject.SOURCES, ("package-test", "ARCH=arm64", "ARGS=artifacts machines"))],
}
REQUIRED = [suite for job in JOBS.values() for suite in job]

# RELEASING.md says which kind of change needs which of these.
DEEP = [
    *packaged("realms", "clients", "inputs"),
    Suite("oracle-defects", Subject.SOURCES),
    Suite("fips", Subject.SOURCES),
    *packaged("capacity", "process", "runbooks", "faults", "layouts"),
    Suite("faults-defects", Subject.PACKAGE, ("faults", "ARGS=OXKEEPER_FAULTS_CHECK=defects")),
    *map(package_part, ["hosts", "fresh"]),
    Suite("package-emulated", Subject.SOURCES, ("package-test", "ARCH=arm64", "ARGS=emulated")),
    Suite("sim-long", Subject.SOURCES),
    Suite("fuzz", Subject.SOURCES),
]
SUITES = REQUIRED + DEEP
