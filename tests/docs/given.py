"""Given: what a page assumes that its reader already has, such as a certificate or an etcd.

A block with the word `given=NAME` first runs these commands, each on its host.
"""

KEY = [
    ("ann", "[[ -e cluster.key ]] || dui keys generate --out cluster.key"),
    ("ann", "scp cluster.key bo:"),
    ("ann", "scp cluster.key cy:"),
]

KEYS = [
    *KEY,
    ("ann", "[[ -e managers.key ]] || dui keys generate --managers --out managers.key"),
    ("ann", "scp managers.key bo: && scp managers.key cy:"),
]

NODE = "dui run --bind auto --key-file cluster.key"

ONE_MANAGER = [("ann", "dui init")]

ALL_VOTE = ("ann", "(($(dui managers | grep -cw voter) == 2))")

THREE_MANAGERS = [*ONE_MANAGER, ("bo", "dui join dui1.MANAGER…"), ("cy", "dui join dui1.MANAGER…"), ALL_VOTE]

# The cluster of docs/production.md, with a backup.
PROTECTED = [
    *THREE_MANAGERS,
    ("di", "dui join dui1.WORKER…"),
    ("ann", "dui backup dui.backup"),
]

PROTECTED_WITH_CLIENT = [
    *PROTECTED,
    ("ann", "dui token create --role admin --name ops"),
    ("laptop", "dui context add dui dui1.CLIENT…"),
    ("laptop", "dui put config/limit 80 --consistent"),
    ("laptop", "dui put config/color blue --ack all"),
]

KEY_FILES = [
    *KEYS,
    *((host, f"{NODE} --managers-key-file managers.key --name {host} --data-dir data --expect 3")
      for host in ("ann", "bo", "cy")),
    ("ann", "dui leader"),
]

# The key files and the backup of a lost cluster.
BACKUP = [
    *KEYS,
    ("ann", f"{NODE} --managers-key-file managers.key --data-dir lost-data --expect 1"),
    ("ann", "dui backup dui.backup"),
    ("ann", "^C"),
]

ENTRIES = [
    *ONE_MANAGER,
    ("ann", "dui put config/limit 80 --consistent"),
    ("ann", "dui put jobs/7 ann --consistent"),
]

# Two clusters: "prod" of `dui init` on ann, and "lab" with key files and without TLS on bo.
CLUSTERS = [
    *KEY,
    ("ann", "dui token generate --role admin --name ops --out ops.token >lab.tokens && chmod 644 lab.tokens"),
    ("ann", "scp lab.tokens bo:"),
    ("bo", f"{NODE} --cluster lab --token-file lab.tokens"),
    ("ann", "dui init --advertise-client-url https://a.example:7777"),
    ("ann", "dui token create --role admin --name ops --out prod.token && dui tls ca >ca.pem"),
    ("ann", "dui put config/limit 80"),
]

# An etcd with a key, and a cluster without consistent entries.
ETCD = [
    ("ann", "etcd --listen-client-urls http://10.0.0.7:2379 --advertise-client-urls http://10.0.0.7:2379"),
    *ONE_MANAGER,
    ("ann", "etcdctl --endpoints 10.0.0.7:2379 put config/limit 80"),
    ("ann", "dui leader"),
]

ETCD_ALONE = [ETCD[0], ETCD[2]]

AGENT = "consul agent -data-dir consul-data -hcl disable_update_check=true"

# A server of Consul with a key on ann, and an agent with a service on di.
CONSUL = [
    ("ann", f"{AGENT} -bind 10.0.0.7 -server -bootstrap"),
    ("di", """mkdir consul.d && echo '{"service": {"name": "web", "port": 8080}}' >consul.d/web.json"""),
    ("ann", "consul kv put -flags 42 app/limit 80"),
    ("di", f"{AGENT} -bind 10.0.0.10 -join 10.0.0.7 -config-dir consul.d"),
    ("ann", "consul catalog services | grep web"),
]

# A cluster of three voters, of which only ann is left.
LOST_MANAGERS = [
    *THREE_MANAGERS,
    ("bo", "^\\"),
    ("cy", "^\\"),
    ("ann", "(($(dui members -o name --state failed | wc -l) == 2))"),
]

NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"


def certificate(name, extension):
    """The command that creates NAME.key, and NAME.pem with the signature of the authority."""
    return (f"openssl req -new {NEW_KEY} -keyout {name}.key -subj /CN={name} | openssl x509 -req "
            f"-CA ca.pem -CAkey ca.key -CAcreateserial -extfile <(echo {extension}) -out {name}.pem")


# A node with certificates that dui has not created.
AUTHORITY = [
    *KEY,
    ("ann", "dui token generate --role write --name deploy --out deploy.token >tokens"),
    ("ann", f"openssl req -x509 {NEW_KEY} -keyout ca.key -subj /CN=authority -out ca.pem"),
    ("ann", certificate("node", "subjectAltName=DNS:dui.example")),
    ("ann", certificate("grafana", "extendedKeyUsage=clientAuth")),
    ("ann", "echo read:grafana:cert | cat tokens - >all.tokens && chmod 644 all.tokens *.pem"),
    ("ann", f"{NODE} --token-file all.tokens --tls-cert node.pem --tls-key node.key --client-ca ca.pem"),
]

GIVEN = {"keys": KEYS, "clusters": CLUSTERS, "etcd": ETCD, "etcd-alone": ETCD_ALONE, "lost-managers": LOST_MANAGERS,
         "authority": AUTHORITY, "consul": CONSUL, "one-manager": ONE_MANAGER, "protected": PROTECTED,
         "protected-with-client": PROTECTED_WITH_CLIENT, "backup": BACKUP, "entries": ENTRIES,
         "key-files": KEY_FILES, "new-hosts": []}
