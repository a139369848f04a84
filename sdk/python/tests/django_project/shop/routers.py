class Replica:
    """The other database stands for a replica that has received nothing yet."""

    def db_for_read(self, model, **_):
        return "other"

    def db_for_write(self, model, **_):
        return "default"


class Audits:
    def db_for_write(self, model, **_):
        return "other" if model.__name__ == "Audit" else None

    db_for_read = db_for_write


class Shards:
    def db_for_write(self, model, **hints):
        return hints["instance"]._state.db


class NoOutbox:
    def allow_migrate(self, db, app_label, **_):
        return app_label != "postrider"
