"""What a handler's function shows of itself, behind its decorators."""

import inspect
from collections.abc import Callable, Iterator
from functools import partial
from types import SimpleNamespace
from typing import get_type_hints

Handler = Callable[..., object]

GENERATOR = "is a generator, whose body would never run; remove yield, and call write_event for a follow-up event"
_RETRY_LIBRARIES = ("tenacity", "stamina", "backoff", "retrying", "retry")


def check_handler(event_type: str, handler: Handler, *, is_async: bool) -> None:
    """Refuses a function that would not run exactly once in the inbox's transaction."""
    layers = list(_layers(handler))
    # A decorator may consume what its function yields, so there only the result tells.
    if any(inspect.isgeneratorfunction(layer) or inspect.isasyncgenfunction(layer) for layer in layers[:2]):
        raise TypeError(f"the handler of {event_type} {GENERATOR}")
    for layer in layers:
        library = getattr(layer, "__globals__", {}).get("__name__", "").partition(".")[0]
        if library in _RETRY_LIBRARIES and hasattr(layer, "__wrapped__"):
            raise TypeError(
                f"{library} would repeat the handler of {event_type} within one transaction, and save the changes of "
                "each call; remove its decorator, because the consumer retries for retry_for"
            )
    # A decorator can make an async handler look like a plain one, whose result is then awaited.
    if is_async and not any(map(inspect.iscoroutinefunction, layers)):
        raise TypeError(f"the handler of {event_type} would block the event loop; make it async, or use Consumer")
    if not is_async and inspect.iscoroutinefunction(handler):
        raise TypeError(f"the handler of {event_type} is async; use AsyncConsumer, or a plain def")


def first_annotation(handler: Handler) -> type | None:
    """Returns the class that the first parameter names, from which an adapter can tell what to pass."""
    names = {name: value for f in _layers(handler) for name, value in getattr(f, "__globals__", {}).items()}
    try:
        first = next(iter(inspect.signature(handler).parameters.values())).annotation
        # The other annotations may name what only a type checker has imported.
        named = get_type_hints(SimpleNamespace(__annotations__={"first": first}), names)["first"]
    except Exception:
        return None
    return named if isinstance(named, type) else None


def _layers(handler: Handler) -> Iterator[object]:
    yield handler
    yield type(handler).__call__
    if inner := handler.func if isinstance(handler, partial) else getattr(handler, "__wrapped__", None):
        yield from _layers(inner)
