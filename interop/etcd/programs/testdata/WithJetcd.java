import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import java.util.List;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;

/** Uses jetcd on the nodes whose URLs the argument lists. */
public class WithJetcd {
  public static void main(String[] args) {
    try (var client = Client.builder().endpoints(args[0].split(",")).build()) {
      keys(client);
      coordination(client);
    } catch (Exception e) {
      e.printStackTrace();
      System.exit(1);
    }
    System.exit(0); // without waiting for the client's threads
  }

  static void keys(Client client) throws Exception {
    var kv = client.getKVClient();
    long first = kv.put(bytes("j/a"), bytes("1")).get().getHeader().getRevision();
    var events = new LinkedBlockingQueue<String>();
    var all = WatchOption.builder().isPrefix(true).withRevision(first).build();
    client.getWatchClient().watch(bytes("j/"), all, response -> response.getEvents().forEach(
        e -> events.add(e.getEventType() + " " + e.getKeyValue().getKey())));

    var unchanged = new Cmp(bytes("j/a"), Cmp.Op.EQUAL, CmpTarget.modRevision(first));
    var put = Op.put(bytes("j/a"), bytes("2"), PutOption.DEFAULT);
    expect(true, kv.txn().If(unchanged).Then(put).commit().get().isSucceeded());
    expect(false, kv.txn().If(unchanged).Then(put).commit().get().isSucceeded());
    var past = GetOption.builder().withRevision(first).build();
    expect(bytes("1"), kv.get(bytes("j/a"), past).get().getKvs().get(0).getValue());

    var leases = client.getLeaseClient();
    long lease = leases.grant(600).get().getID();
    kv.put(bytes("j/b"), bytes(""), PutOption.builder().withLeaseId(lease).build()).get();
    expect(600L, leases.keepAliveOnce(lease).get().getTTL());
    expect(2L, kv.get(bytes("j/"), GetOption.builder().isPrefix(true).build()).get().getCount());
    leases.revoke(lease).get();
    expect(1L, kv.delete(bytes("j/a")).get().getDeleted());
    for (var want : List.of("PUT j/a", "PUT j/a", "PUT j/b", "DELETE j/b", "DELETE j/a")) {
      expect(want, events.poll(2, TimeUnit.MINUTES));
    }
  }

  static void coordination(Client client) throws Exception {
    long one = client.getLeaseClient().grant(600).get().getID();
    long other = client.getLeaseClient().grant(600).get().getID();
    var locks = client.getLockClient();
    var held = locks.lock(bytes("lock"), one).get();
    var waiting = locks.lock(bytes("lock"), other);

    var elections = client.getElectionClient();
    var leader = elections.campaign(bytes("election"), one, bytes("me")).get().getLeader();
    elections.proclaim(leader, bytes("still me")).get();
    expect(bytes("still me"), elections.leader(bytes("election")).get().getKv().getValue());
    elections.resign(leader).get();

    expect(false, waiting.isDone());
    locks.unlock(held.getKey()).get();
    waiting.get();
    expect(3, client.getClusterClient().listMember().get().getMembers().size());
  }

  static ByteSequence bytes(String text) {
    return ByteSequence.from(text, UTF_8);
  }

  static void expect(Object want, Object got) {
    if (!want.equals(got)) {
      throw new IllegalStateException("expected " + want + ", found " + got);
    }
  }
}
