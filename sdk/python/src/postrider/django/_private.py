"""The undocumented members of Django that have no public form."""

from collections.abc import Callable
from typing import Any

from django.db.transaction import Atomic

Hook = tuple[Callable[[], object], bool]  # The flag is on_commit's robust.


def atomic_blocks(wrapper: Any) -> list[Atomic]:  # noqa: ANN401
    blocks: list[Atomic] = wrapper.atomic_blocks
    return blocks


def is_atomic(wrapper: Any) -> bool:  # noqa: ANN401
    """Ignores the blocks of a TestCase, which production will not have."""
    return any(not block._from_testcase for block in wrapper.atomic_blocks)


def transaction_of(wrapper: Any) -> object:  # noqa: ANN401
    """Returns an object that Django replaces when the transaction ends."""
    return wrapper.run_on_commit


def check_health(wrapper: Any) -> None:  # noqa: ANN401
    """Does for CONN_HEALTH_CHECKS what the start of a request does."""
    wrapper.health_check_done = False
    wrapper.close_if_health_check_failed()


def count_hooks(wrapper: Any) -> int:  # noqa: ANN401
    return len(wrapper.run_on_commit)


def take_hooks(wrapper: Any, first: int) -> list[Hook]:  # noqa: ANN401
    """Removes the on_commit hooks from this one on."""
    taken = wrapper.run_on_commit[first:]
    del wrapper.run_on_commit[first:]
    return [(function, robust) for _, function, robust in taken]
