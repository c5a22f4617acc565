"""Plans the steps from the running members to those of the setup directory."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from .site import Failure


@dataclass(frozen=True, order=True)
class Server:
    id: int
    address: str
    is_observer: bool
    # The rest of the line, from its first semicolon.
    client: str = field(compare=False)

    @staticmethod
    def parse(line: str) -> Server:
        key, _, value = line.partition("=")
        peer, separator, client = value.partition(";")
        return Server(
            int(key.removeprefix("server.")), peer.removesuffix(":observer"), peer.endswith(":observer"), separator + client
        )

    @property
    def host(self) -> str:
        return self.address.partition(":")[0]

    def __str__(self) -> str:
        return f"server.{self.id}={self.address}{':observer' if self.is_observer else ''}{self.client}"


def voters_of(servers: set[Server]) -> set[Server]:
    return {server for server in servers if not server.is_observer}


def refuse_other_ids(voters: set[Server], wanted: set[Server]) -> None:
    """`setup` gives a new ID to a host that was removed and added again, even if the removal was never applied."""
    running_ids = {server.address: server.id for server in voters}
    for server in sorted(wanted):
        running_id = running_ids.get(server.address, server.id)
        if running_id != server.id:
            raise Failure(
                f"The running members list {server.host} under another ID, so nothing was changed. Write {running_id} into "
                f"hosts/{server.host}/myid in the setup directory. "
                f"If site.cfg has server.{server.id}, rename it to server.{running_id}."
            )


def plan_steps(views: list[set[Server]], wanted: set[Server], remove_first: set[str]) -> list[set[Server]]:
    """Returns the lists of members to install in turn. `views` has the list of each member that is serving.

    New members join as observers. Each later list adds or removes one voter, so that old and new majorities overlap.
    """
    if not views:
        return [wanted]
    listed = voters_of(set().union(*views))
    # After an interruption, the members may disagree about one voter. The first list completes that change.
    voters = {server for server in listed if server in wanted or all(server in view for view in views)}
    if not voters:
        raise Failure(
            "The running servers are not this directory's ensemble. To manage them as they are, run the playbook migrate."
        )
    changes = sorted(voters_of(wanted) - voters) + sorted(voters - wanted)
    changes.sort(key=lambda server: server.host not in remove_first)

    def with_observers() -> set[Server]:
        staying = {replace(server, is_observer=replace(server, is_observer=False) not in voters) for server in wanted}
        return staying | voters

    steps = [with_observers()]
    if len({server.id for server in steps[0]}) != len(steps[0]):
        raise Failure(
            "A member of the directory has the ID of a running member with another address. Apply the removal before you add "
            "a member, or put an unused ID into its file myid. If setup did not create this ensemble, run the playbook migrate."
        )
    refuse_other_ids(voters, wanted)
    # Adding an observer changes no majority, so the same round can remove a voter, unless it completes another change.
    if changes and changes[0].host in remove_first and all(voters_of(view) == voters for view in views):
        steps.clear()
    for server in changes:
        voters ^= {server}
        steps.append(with_observers())
    return steps


def survives_restart(servers: set[Server], down: set[str]) -> bool:
    voters = voters_of(servers)
    return sum(server.host not in down for server in voters) - 1 > len(voters) // 2
