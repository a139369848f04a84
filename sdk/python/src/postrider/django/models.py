"""The tables have no models. Django sends pre_migrate only to an application with this module."""
