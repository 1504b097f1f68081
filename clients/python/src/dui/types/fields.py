"""Fields: how a value or a duration is written in the JSON of a request."""

from base64 import b64encode
from typing import Union


def json_value(value: Union[bytes, str]) -> dict[str, str]:
    """The JSON field for a value: text, or base64 if it is not UTF-8."""
    data = value.encode() if isinstance(value, str) else value
    try:
        return {"value": data.decode()}
    except UnicodeDecodeError:
        return {"value_base64": b64encode(data).decode()}


def milliseconds(seconds: float) -> int:
    """Converts seconds to milliseconds. At least 1, because 0 has another meaning."""
    return max(1, round(seconds * 1000))
