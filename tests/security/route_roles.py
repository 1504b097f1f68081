"""Every route of the API must accept or refuse each role and each host, as docs/security.md says.

The routes and their roles come from /openapi.json. `refusals` has the rules. The node
runs four times: without a token file, with a token file, also with TLS, and with
`--api-insecure`. With TLS, there is another client that has a certificate. Then come a
worker of `dui join` and its manager of `dui init`, with tokens of the cluster. Each time,
every client sends three requests to every route, over loopback and from another host.
The first one is an ordinary request. The second one has a foreign host name, as after
DNS rebinding. The third one comes from a foreign web page. The paths contain members
that do not exist, so the commands of an operator change nothing. The only exception is
`POST /v1/leave`, which comes last.
"""

import http.client
import json
import re
import ssl

from tests.harness import joined, lab, net, verdict
from tests.harness.nodes import connection_to

CLOSED, BY_TOKEN, TLS, OPEN = "no token file", "--token-file", "--token-file and TLS", "--api-insecure"
INIT, JOIN = "a manager of dui init", "a worker of dui join"
NO_TOKEN, WRONG_TOKEN, CERTIFICATE = "no token", "wrong token", "certificate"
PROGRAM, FOREIGN_HOST, FOREIGN_ORIGIN = "plain", "foreign Host", "foreign Origin"
REQUESTS = {PROGRAM: {}, FOREIGN_HOST: {"Host": "evil.example"}, FOREIGN_ORIGIN: {"Origin": "http://evil.example"}}
HERE, BEYOND = "loopback", "another host"
# An examination would take seconds. This address is invalid, so the examination does not begin.
QUERY = {"/v1/doctor": "?join=:"}
LAST = "/v1/leave"

# The sign in the table for each code of a refusal. With most other codes, the
# request has reached its route, so it counts as served. No rule explains the
# codes without a sign.
SERVED = "+"
SIGNS = {"no_token": "n", "wrong_token": "w", "role_too_low": "r", "remote_forbidden": "b",
         "forbidden_host": "h", "forbidden_origin": "o"}
UNEXPLAINED = {"unknown_path", "wrong_method", "internal", "tokens_not_read", "overloaded", "stalled",
               "unknown_certificate", "tls_needed"}


def refusals(mode, route, client, request, place):
    """The codes of all rules that refuse this request. Empty if the request must be served."""
    _, path, role = route
    by_token = mode in (BY_TOKEN, TLS, INIT, JOIN)
    codes = set()
    if role is None and path != "/metrics":
        return codes  # health checks need no token, and can use any host name
    if by_token:
        codes |= {NO_TOKEN: {"no_token"}, WRONG_TOKEN: {"wrong_token"}}.get(client, set())
    if role is None:
        if client == CERTIFICATE:
            codes.add("no_token")  # the health port has no TLS, so it sees no certificate
        # Monitoring on another host can use any host name. A web page on this host cannot.
        if place == HERE:
            codes |= {FOREIGN_HOST: {"forbidden_host"}, FOREIGN_ORIGIN: {"forbidden_origin"}}.get(request, set())
        return codes
    has = lab.CERTIFICATE_ROLE if client == CERTIFICATE else client
    if by_token and has in lab.ROLES and lab.ROLES.index(has) < lab.ROLES.index(role):
        codes.add("role_too_low")
    if mode == CLOSED and place == BEYOND:
        codes.add("remote_forbidden")
    if request == FOREIGN_HOST and not by_token:
        codes.add("forbidden_host")
    if request == FOREIGN_ORIGIN:
        codes.add("forbidden_origin")
    return codes


def main(show):
    home, other = net.hosts(show, 2)
    token_file, tokens = show.tokens()
    tls, files = show.certificates(home.ip)
    clients = {NO_TOKEN: {}, WRONG_TOKEN: {"Authorization": "Bearer guess"},
               **{role: lab.bearer(token) for role, token in tokens.items()}}
    show.say(f"     the signs of a group are for {', '.join(clients)}; with TLS also for {CERTIFICATE}")
    show.say(f"     {SERVED} served, " + ", ".join(f"{sign} {code}" for code, sign in SIGNS.items()) + ", ? unexplained")
    by_token = ("--token-file", token_file, "--metrics-token")
    modes = {CLOSED: (), BY_TOKEN: by_token, TLS: (*by_token, *tls, "--client-ca", files / "ca.pem"),
             OPEN: ("--api-insecure",)}
    key, found = show.key_file(), None
    for slot, (mode, flags) in enumerate(modes.items(), 1):
        cluster = net.HostCluster(show, [home], key=key, data=True)
        node = cluster.start("--discovery", "none", "--expect", "1", *flags, role="manager", slot=slot)
        cluster.wait("the node leads", cluster.leader, 30)
        found = found or routes(show, node)
        # The headers of each client, and its SSL context.
        known = {client: (headers, None) for client, headers in clients.items()}
        if mode == TLS:
            known = {client: (headers, context(files)) for client, headers in clients.items()}
            known[CERTIFICATE] = {}, context(files, certificate=True)
        table(show, mode, found, known, node, {HERE: home, BEYOND: other})
        cluster.end()
    of_init(show, found, clients, home, other)


def of_init(show, found, clients, home, other):
    town = joined.Joined(show, other)
    manager = town.run(home, "init", "--metrics-token")
    worker = town.run(other, "join", manager.tickets()[1], "--metrics-token")
    town.settle()
    town.ca.write_text(town.dui(home, "tls", "ca"))
    tls = ssl.create_default_context(cafile=town.ca)
    known = {client: (headers, tls) for client, headers in clients.items()}
    for role in lab.ROLES:
        token = town.dui(home, "token", "create", "--role", role, "--name", role).strip()
        town.until("the worker knows the token", lambda token=token: town.status(other, token) == 200)
        known[role] = {"Authorization": f"Bearer {token}"}, tls
    # The worker comes first, because each node leaves at the end of its table.
    table(show, JOIN, found, known, worker, {HERE: other, BEYOND: home})
    table(show, INIT, found, known, manager, {HERE: home, BEYOND: other})


def context(files, certificate=False):
    """The SSL context of a client. The client may have a certificate."""
    made = ssl.create_default_context(cafile=files / "ca.pem")
    if certificate:
        made.load_cert_chain(files / "client.pem", files / "client.key")
    return made


def routes(show, node):
    """Method, path and role of every route in the document. Routes of the health port have no role.
    """
    found = []
    for path, item in node.get("/openapi.json")["paths"].items():
        for method, operation in item.items():
            role = operation.get("x-dui-role")
            if role not in lab.ROLES and operation["tags"] != ["health"]:
                raise lab.FellShort(f"{method} {path} has the role {role}")
            found.append((method.upper(), path, role))
    roles = [role for _, _, role in found]
    counts = {role: roles.count(role) for role in (*lab.ROLES, None)}
    show.must(all(counts.values()), f"{len(found)} routes: " + ", ".join(
        f"{count} {role or 'of the health port'}" for role, count in counts.items()))
    return sorted(found, key=lambda route: (route[1] == LAST, route[2] is None, route[1], route[0]))


def table(show, mode, found, clients, node, hosts):
    """Sends every kind of request to every route. Prints the answers, and compares
    them with the rules.
    """
    columns = [(place, request) for place in hosts for request in REQUESTS]
    show.say()
    show.say(f"     {mode}: " + ", ".join(f"{request} from {place}" for place, request in columns))
    wrong, count = [], 0
    for route in found:
        method, path, role = route
        row = []
        for place, request in columns:
            signs = ""
            for client, (headers, tls) in clients.items():
                code = answer(node, hosts[place], place, route, headers | REQUESTS[request], tls)
                rules = refusals(mode, route, client, request, place)
                signs += SIGNS.get(code, "?" if code in UNEXPLAINED else SERVED)
                count += 1
                if signs[-1] not in ({SIGNS[rule] for rule in rules} or {SERVED}):
                    wrong.append(f"{method} {path}, {client}, {request} from {place}: {code}, "
                                 f"not {' or '.join(sorted(rules)) or 'served'}")
            row.append(signs)
        show.say(f"     {method:6} {path:33} {role or '-':5} " + " ".join(row))
    for one in wrong:
        show.say(f"     wrong: {one}")
    show.must(not wrong, f"{mode}: {count - len(wrong)} of {count} answers are as documented" + lab.listed(wrong))


def answer(node, host, place, route, headers, tls):
    """The code of an error, or the status of any other response."""
    method, path, role = route
    port = node.ready["health" if role is None else "client"].rpartition(":")[2]
    at = "127.0.0.1" if place == HERE else node.host.ip
    connection = connection_to(f"{at}:{port}", 30, tls if role else None)
    try:
        with host.entered():
            connection.connect()
        connection.request(method, re.sub(r"{\w+}", "nobody", path) + QUERY.get(path, ""), headers=headers)
        response = connection.getresponse()
        # Do not read the body of other responses. It may be a stream without an end.
        return json.loads(response.read())["code"] if response.status >= 400 else str(response.status)
    except (OSError, http.client.HTTPException) as error:
        raise lab.FellShort(f"{method} {path} from {place}: {error!r}") from None
    finally:
        connection.close()


if __name__ == "__main__":
    verdict.run("route-roles", main, limits=[
        "every route of the OpenAPI document, by each client, from each host, with a foreign Host and a foreign Origin: "
        "served or refused as docs/security.md says",
    ])
