"""Opens the database from a URL in the form that Postrider takes."""

from urllib.parse import unquote

from sqlalchemy import URL, Engine, create_engine, make_url


def connect(database_url: str) -> Engine:
    """Sets timeouts, because a server that has vanished would otherwise stop the consumer for a long time."""
    if database_url.startswith("sqlite:"):
        url = URL.create("sqlite", database=unquote(database_url.removeprefix("sqlite:").removeprefix("//")))
        timeouts = {"timeout": 10}
    elif database_url.startswith(("mysql", "mariadb")):
        url = make_url(database_url).set(drivername="mysql+pymysql")
        timeouts = {"connect_timeout": 10, "read_timeout": 60, "write_timeout": 60}
    else:
        url = make_url(database_url).set(drivername="postgresql+psycopg")
        timeouts = {"connect_timeout": 10, "keepalives_idle": 10, "keepalives_interval": 5, "tcp_user_timeout": 30_000}
    return create_engine(url, pool_pre_ping=True, hide_parameters=True, connect_args=timeouts)
