"""Runs a case through ansible-core's own validator."""

from __future__ import annotations

import copy
from typing import Any

from ansible.module_utils.common import parameters
from ansible.module_utils.common.arg_spec import ArgumentSpecValidator
from ansible.module_utils.common.parameters import remove_values

RELATIONS = ("mutually_exclusive", "required_if", "required_by")


def secrets_in(spec: dict[str, Any], params: dict[str, Any]) -> set[str]:
    """Returns the secrets that ansible-core finds in these arguments, or an empty set if it raises an exception."""
    try:
        return {str(secret) for secret in parameters._list_no_log_values(spec, params)}
    except Exception:  # noqa: BLE001
        return set()


def validate(case: dict[str, Any]) -> dict[str, Any]:
    """Returns the same fields as the validator under test. An exception counts as a refusal with the class `Crash`."""
    spec = copy.deepcopy(case["argument_spec"])
    relations = {key: copy.deepcopy(case.get(key)) for key in RELATIONS}
    try:
        result = ArgumentSpecValidator(spec, **relations).validate(copy.deepcopy(case["params"]))
    except Exception as error:  # noqa: BLE001
        text = f"{type(error).__name__}: {error}"
        return {
            "ok": False,
            "params": {},
            "errors": [["Crash", text]],
            "secrets": [],
        }
    params = result.validated_parameters
    return {
        "ok": not result.error_messages,
        "params": params,
        "errors": [[type(error).__name__.removesuffix("Error"), error.msg] for error in result.errors.errors],
        "secrets": {str(secret) for secret in result._no_log_values},
    }


def masked(params: dict[str, Any], secrets: set[str]) -> Any:
    """Returns the arguments with secrets masked, as they would appear in a result."""
    return remove_values(copy.deepcopy(params), secrets)
