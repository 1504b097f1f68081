"""Clients: how a client is made and closed, with and without asyncio.

Its methods are the HTTP API of a node. They come from the bases of `Api`, one for each subject.
"""

from __future__ import annotations

import os
from functools import partial
from typing import TYPE_CHECKING

from . import environment, tls
from .access import Access
from .asking import TIMEOUT_S
from .browsing import Browsing
from .consistent import Consistent
from .errors import BadAddress, BadCertificate, BadEnvironment, BadToken
from .exchange import Exchange
from .keeper import Keeper
from .locking import Locking
from .membership import Membership
from .messaging import Messaging
from .monitoring import Monitoring
from .nodes import Nodes
from .operating import Operating
from .process import PerProcess
from .services import Services
from .shared import Entries, Shared
from .waiting import Blocking, Runtime, Suspending, finish
from .watching import Watching

# isort: split
# Programs may import these names from here, where releases have defined them.
from .asking import MARGIN_S, OCTETS, OPERATE_S_MAX, octets, unless_unknown  # noqa: F401
from .consistent import CONSISTENT, conditions, guard  # noqa: F401
from .operating import DOCTOR_S_MAX, LEAVE_S_MAX  # noqa: F401

__all__ = ["AsyncClient", "Client", "Entries", "TIMEOUT_S"]

if TYPE_CHECKING:
    from typing_extensions import Self


class Api(
    Access, Browsing, Consistent, Locking, Membership, Messaging, Monitoring, Operating, Services, Shared, Watching
):
    """The requests of both clients.

    A member can be given by its id, its name, or the first digits of its id. At least 4 digits
    are needed, and no other id may begin with them. Times are in seconds. Every method raises
    `Error`. It is a `Problem` if the node has refused the request, and a `NoAnswer` otherwise.
    """

    _kind: type[Runtime]

    def __init__(
        self,
        *addresses: str,
        token: str | None = None,
        ca_file: str | None = None,
        certificate_files: tuple[str, str] | None = None,
        timeout: float = TIMEOUT_S,
        tied_leases: bool | None = None,
    ) -> None:
        """A client of the nodes at these addresses.

        An address is `IP:PORT` or `NAME:PORT`, and may begin with `http://` or `https://`. The
        constructor sends nothing. `token` is for nodes with a token file. Spaces and line ends
        around the token are removed, so the text of a file can be used without changes. With
        `ca_file`, the client accepts a node at an `https://` address only if one of the
        authorities in this PEM file has signed its certificate. `certificate_files` are a
        certificate and its key, for nodes that accept a certificate instead of a token.
        With `ca_file`, an address without a scheme uses TLS, unless it is on loopback. With
        `certificate_files`, it always does, and an `http://` address is a `BadAddress`.

        A node ends a *tied* lease as soon as it has proof that this process has ended. By default,
        the leases of `lead` and `once` are tied. With `tied_leases=True`, so are those of `lock`,
        `try_lock`, `campaign` and `keep_lease`, and with False none. Behind a proxy or NAT, there is
        no proof, and the time to live decides. `is_tied` of a lock says which is the case.
        """
        nodes = Nodes(addresses, has_ca=ca_file is not None, has_certificate=bool(certificate_files))
        if token is not None:
            token = token.strip()
            if not environment.is_token(token):
                raise BadToken
        self._timeout = timeout
        self._runtime = self._kind()
        context = tls.context(ca_file, certificate_files, needed=nodes.have_tls)
        self._exchange = Exchange(self._runtime, nodes, token, context)
        self._exchange.tied_leases = tied_leases
        self._keeper = PerProcess(partial(Keeper, self._exchange, self._agreed_s_max))

    @classmethod
    def from_env(cls, *, timeout: float = TIMEOUT_S) -> Self:
        """A client from the variables that the `dui` command reads, too. An empty one counts as not set.

        `DUI_ADDR` has addresses, separated by commas and tried in this order. The default is
        127.0.0.1. An address without a port has `DUI_CLIENT_PORT`, or 7777. The token comes from
        `DUI_TOKEN`, or else `DUI_TOKEN_FILE`. `DUI_CA_FILE`, `DUI_CLIENT_CERT` and `DUI_CLIENT_KEY`
        name the files for TLS. It sends nothing, and raises `BadEnvironment`, which names the variable.
        If a node refuses the token of the file, the client reads the file again. With
        `DUI_SERVER_NAME`, certificates must have that name instead of the address. `DUI_TIED_LEASES`
        is `true` or `false`, for `tied_leases`.
        """
        token, ca_file, pair = environment.token(), environment.variable("DUI_CA_FILE"), environment.certificate_files()
        try:
            client = cls(
                *environment.addresses(), token=token, ca_file=ca_file, certificate_files=pair, timeout=timeout
            )
        except BadAddress as why:
            raise BadEnvironment(f"DUI_ADDR: {why}") from why
        except BadToken as why:
            name = "DUI_TOKEN" if environment.variable("DUI_TOKEN") else "DUI_TOKEN_FILE"
            raise BadEnvironment(f"{name}: {why}") from why
        except BadCertificate as why:
            names = [name for name, files in (("DUI_CA_FILE", ca_file), (environment.PAIR, pair)) if files]
            raise BadEnvironment(f"{', or '.join(names)}: {why}") from why
        client._exchange.nodes.begin_with_first()
        client._exchange.server_name = environment.variable("DUI_SERVER_NAME")
        client._exchange.tied_leases = environment.tied_leases()
        if path := environment.token_file():
            client._exchange.token_file = os.path.abspath(path)
        return client

    @property
    def address(self) -> str:
        """The base URL of the node that the client uses now, such as `http://HOST:PORT`."""
        return self._exchange.nodes.current


class Client(Api):
    """A client of one node, or of several nodes that can replace one another.

    Several threads can use it at the same time. So can a forked child: it gets its own connections,
    and ends nothing of its parent's. `close` or `with` ends the client.
    """

    _kind = Blocking

    def close(self) -> None:
        """Releases the client's locks and leases, ends its instances, and closes its connections.

        Followers end without an error. Waits and other calls raise `Closed`, now and later. If
        no node answers, this takes at most `timeout` and 5 s.
        """
        finish(self._keeper.get().close())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class AsyncClient(Api):
    """The same as `Client`, for asyncio. Its methods have to be awaited.

    `aclose` or `async with` ends the client.
    """

    _kind = Suspending

    async def aclose(self) -> None:
        """See `Client.close`."""
        await self._keeper.get().close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()
