"""Uses etcd3gw, OpenStack's client of the JSON gateway, on the node at host:port."""

import signal
import sys

import etcd3gw

signal.alarm(60)
host, port = sys.argv[1].split(":")
c = etcd3gw.client(host, int(port))

events, cancel = c.watch_prefix("gw/", start_revision=1)
assert c.create("gw/a", "1")
assert not c.create("gw/a", "again")
assert c.replace("gw/a", "1", "2")
assert c.get("gw/a") == [b"2"]

lease = c.lease(600)
c.put("gw/b", "leased", lease=lease)
assert lease.refresh() == 600
assert lease.keys() == [b"gw/b"]
assert [value for value, _ in c.get_prefix("gw/", sort_order="descend")] == [b"leased", b"2"]
lease.revoke()
assert c.delete("gw/a")
assert c.get_prefix("gw/") == []

for want in [b"1", b"2", b"leased", None, None]:
    event = next(events)
    assert event["kv"].get("value") == want, event
cancel()

with c.lock("lock") as lock:
    assert lock.is_acquired()
    assert not c.lock("lock").acquire()
assert len(c.members()) == 3
