"""schema.py DASHBOARD: compares a dashboard with the models of Grafana's Foundation SDK.

The SDK's decoder ignores unknown fields and checks no values, so this walks its type annotations instead.
"""

import enum
import json
import sys
import typing
from pathlib import Path

from grafana_foundation_sdk.cog.variants import Dataquery
from grafana_foundation_sdk.models import (
    bargauge,
    dashboard,
    prometheus,
    stat,
    statetimeline,
    timeseries,
)

PLUGINS = {"bargauge": bargauge, "stat": stat, "state-timeline": statetimeline, "timeseries": timeseries}


def errors(value, model, path):
    origin, arguments = typing.get_origin(model), typing.get_args(model)
    if origin is typing.Union:
        results = [errors(value, choice, path) for choice in arguments if choice is not type(None) or value is None]
        return min(results, key=len)
    if origin is list and isinstance(value, list):
        return [error for n, item in enumerate(value) for error in errors(item, arguments[0], f"{path}[{n}]")]
    if origin is dict and isinstance(value, dict):
        return [error for key, item in value.items() for error in errors(item, arguments[1], f"{path}.{key}")]
    if isinstance(value, dict) and (model is Dataquery or hasattr(model, "from_json")):
        return object_errors(value, prometheus.Dataquery if model is Dataquery else model, path)
    if origin is typing.Literal:
        fits = value in arguments
    elif isinstance(model, enum.EnumMeta):
        fits = value in [member.value for member in model]
    else:
        fits = isinstance(value, (int, float) if model is float else origin or model)
    return [] if fits else [f"{path}: {value!r} is not a {model}"]


def object_errors(value, model, path):
    fields = {}
    for name, annotation in typing.get_type_hints(model).items():
        first, *others = name.removesuffix("_val").split("_")
        fields[first + "".join(word.title() for word in others)] = annotation
    if model is dashboard.Panel:
        if value["type"] not in PLUGINS:
            return [f"{path}: unknown type {value['type']}"]
        fields["options"] = PLUGINS[value["type"]].Options
    found = []
    for key, item in value.items():
        found += errors(item, fields[key], f"{path}.{key}") if key in fields else [f"{path}.{key} is unknown"]
    return found


def check(text):
    return errors(json.loads(text), dashboard.Dashboard, "dashboard")


source = Path(sys.argv[1]).read_text()
if problems := check(source):
    sys.exit("\n".join(problems))
for word in ("textMode", "background", "legendFormat", "absolute", "state-timeline"):
    assert check(source.replace(f'"{word}"', '"mistake"')), f"a mistake in {word} goes unnoticed"
