"""The folders import one way, and only an adapter imports its ORM. Imports inside functions count too."""

import ast
import subprocess
import sys
import tomllib
from importlib.util import resolve_name
from pathlib import Path

import pytest

import postrider

PACKAGE = Path(postrider.__file__).parent
# A folder imports only those before it. The top has the public modules, the wiring and the adapters.
FOLDERS = ["_base", "_schema", "_outbox", "_position", "_backlog", "_decode", "_inbox", "_kafka"]
ORMS = dict.fromkeys(("sqlalchemy", "alembic", "flask_sqlalchemy", "sqlmodel"), "_sqlalchemy") | {"django": "django"}


def imports():
    """Yields a file's path in the package, and the parts of a name that it imports."""
    for file in PACKAGE.rglob("*.py"):
        path = file.relative_to(PACKAGE)
        package = ".".join(("postrider", *path.parent.parts))
        for node in ast.walk(ast.parse(file.read_text())):
            if isinstance(node, ast.Import):
                names = [alias.name for alias in node.names]
            elif isinstance(node, ast.ImportFrom):
                names = [f"{'.' * node.level}{node.module + '.' if node.module else ''}{a.name}" for a in node.names]
            elif isinstance(node, ast.Call) and ast.unparse(node.func).endswith(("import_module", "__import__")):
                names = [node.args[0].value]
            else:
                continue
            yield from ((path, resolve_name(name, package).split(".")) for name in names)


def height(part):
    return FOLDERS.index(part) if part in FOLDERS else len(FOLDERS)


def run(program):
    return subprocess.run([sys.executable, "-c", program], capture_output=True, text=True)


def test_the_folders_import_one_way():
    assert {file.parent.name for file in PACKAGE.glob("*/__init__.py")} == {*FOLDERS, *ORMS.values()}
    ours = [(path, "".join(name[1:2])) for path, name in imports() if name[0] == "postrider"]
    assert [f"{path} imports {part}" for path, part in ours if height(part) > height(path.parts[0])] == []


def test_only_its_adapter_imports_an_orm():
    found = {(path.parts[0], ORMS[name[0]]) for path, name in imports() if name[0] in ORMS}
    assert found == {(adapter, adapter) for adapter in ORMS.values()}


def test_handlers_and_events_need_no_sqlalchemy_and_the_rest_names_its_extra():
    result = run("""
import inspect, sys
sys.modules["sqlalchemy"] = None
from datetime import timedelta
import postrider
from postrider import ConsumerRecord, Event, Handlers, NewEvent, OnFailure, PermanentError, RetryAfter, Status
@Handlers().on("Noted", dict)
def handle(session: object, event: Event[dict]) -> None:
    raise RetryAfter(timedelta(1)) from PermanentError()
NewEvent("Noted", {}, aggregate_type="Note", aggregate_id=1)
print("Handlers" in dict(inspect.getmembers(postrider)), hasattr(postrider, "missing"))
for statement in ("from postrider import write_event", "import postrider.testing", "import postrider.migrations"):
    try:
        exec(statement)
    except ImportError as error:
        print(error)
""")
    refusal = "this part of postrider needs SQLAlchemy; install this package with its extra [sqlalchemy]"
    refusal += ", or with Django, import from postrider.django"
    assert result.stdout.splitlines() == ["True False", refusal, refusal, refusal], result.stderr


@pytest.mark.parametrize("version", ["1.4.54", "2.0.42", "2.2.0b1"])
def test_a_sqlalchemy_outside_the_extras_range_is_refused(version):
    project = tomllib.loads((Path(__file__).parents[1] / "pyproject.toml").read_text())["project"]
    [wanted] = project["optional-dependencies"]["sqlalchemy"]
    result = run(f"""
import sys, types
sys.modules["sqlalchemy"] = types.SimpleNamespace(__version__="{version}")
from postrider import add_tables
""")
    assert f"needs {wanted}, and found {version}; install this package with its extra [sqlalchemy]" in result.stderr


def test_the_names_that_load_lazily_are_listed():
    assert run("import postrider; print(set(postrider.__all__) <= set(dir(postrider)))").stdout == "True\n"
