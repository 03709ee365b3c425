"""Plays two members of a Patroni cluster, with Patroni's own code for etcd and no PostgreSQL.

They are told of one node, host:port, and learn of the others. The test kills that node.
"""

import socket
import sys
import time

from patroni.dcs.etcd3 import Etcd3
from patroni.exceptions import DCSError
from patroni.postgresql.mpp import get_mpp


def member(name):
    config = {"host": sys.argv[1], "scope": "db", "name": name, "ttl": 120, "retry_timeout": 30}
    dcs = Etcd3({**config, "loop_wait": 0}, get_mpp({}))  # renews its lease with each call
    dcs.get_cluster()
    assert dcs.touch_member({"state": "running"})
    return dcs


def until(condition):
    """Repeats as Patroni's main loop does. get_cluster reads a cache that a watch fills."""
    while True:
        try:
            if condition():
                return
        except DCSError as error:
            print(error)
        time.sleep(0.1)


def leader(dcs):
    return getattr(dcs.get_cluster().leader, "name", None)


def node_is_dead():
    host, port = sys.argv[1].split(":")
    with socket.socket() as s:
        return s.connect_ex((host, int(port))) != 0


a, b = member("a"), member("b")
assert a.initialize(sysid="1")
assert not b.initialize(sysid="2")
assert a.set_config_value('{"ttl": 120}')
assert a.attempt_to_acquire_leader()
assert not b.attempt_to_acquire_leader()
until(lambda: leader(a) == leader(b) == "a" and len(a.get_cluster().members) == 2)

print("kill the node")
until(node_is_dead)
until(lambda: a.update_leader(a.get_cluster(), 100))
until(lambda: b.get_cluster().status.last_lsn == 100)
assert not b.attempt_to_acquire_leader()
assert a.delete_leader(a.get_cluster().leader)
until(lambda: leader(b) is None)
assert b.attempt_to_acquire_leader()
until(lambda: leader(a) == "b")
assert b.delete_cluster()
print("failed over")
