"""Types: programs and pickles of all releases find them in `dui.types`."""

import dataclasses
import pickle
import typing

import dui
from dui import types

# As 0.4.0 writes it.
PICKLE = (
    b"\x80\x02cdui.types\nLease\nq\x00)\x81q\x01}q\x02(X\x02\x00\x00\x00idq\x03"
    b"X\x02\x00\x00\x002aq\x04X\x06\x00\x00\x00ttl_msq\x05M\x88\x13ub."
)


def test_pickles_pass_between_releases() -> None:
    lease = dui.Lease("2a", 5_000)
    assert pickle.loads(PICKLE) == lease
    assert pickle.dumps(lease, protocol=2) == PICKLE


def test_each_type_belongs_to_the_package_and_its_fields_can_be_resolved() -> None:
    kinds = [it for it in vars(types).values() if dataclasses.is_dataclass(it)]
    assert dui.Member in kinds and types.MemberList in kinds
    for kind in kinds:
        assert kind.__module__ == "dui.types"
        assert list(typing.get_type_hints(kind)) == [it.name for it in dataclasses.fields(kind)]
