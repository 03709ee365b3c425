import io.openmessaging.storage.dledger.client.DLedgerClient;
import io.openmessaging.storage.dledger.protocol.AppendEntryResponse;
import io.openmessaging.storage.dledger.protocol.GetEntriesResponse;

/** Appends to the commit log with DLedger's own client, and reads that. */
public class Entries {
    public static void main(String[] args) {
        // The client's threads would keep the program running.
        Thread.currentThread().setUncaughtExceptionHandler((thread, e) -> {
            e.printStackTrace();
            System.exit(1);
        });
        DLedgerClient client = new DLedgerClient(args[0], args[1]);
        client.startup();
        for (int i = 0; i < 3; i++) {
            AppendEntryResponse at;
            GetEntriesResponse got;
            int attempts = 0;
            do { // on a busy machine the client's first calls run out of time
                at = client.append(("entry " + i).getBytes());
                got = client.get(at.getIndex());
            } while (got.getEntries().isEmpty() && ++attempts < 20);
            System.out.println(at.getCode() + " " + got.getCode() + " " + new String(got.getEntries().get(0).getBody())
                + " " + (at.getPos() == got.getEntries().get(0).getPos()));
        }
        System.exit(0);
    }
}
