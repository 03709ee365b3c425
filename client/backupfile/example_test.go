package backupfile_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/client/backupfile"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func Example() {
	dir := must(os.MkdirTemp("", "backupfile"))
	defer os.RemoveAll(dir)
	ports := []kv.Frontend{server.Frontend(server.PortOptions{Client: "127.0.0.1:0"})}
	store := must(kv.Open(kv.Options{Dir: dir, Frontends: ports, Logger: slog.New(slog.DiscardHandler)}))
	defer store.Close()
	c := must(client.Open(client.Options{Endpoints: []string{store.Host().Addr("client")}}))
	defer c.Close()
	ctx := context.Background()
	must(c.Put(ctx, []byte("topics/orders"), []byte("3 partitions")))

	var file bytes.Buffer
	written := must(backupfile.Write(ctx, c, &file, backupfile.WriteOptions{}))
	must(c.Put(ctx, []byte("topics/orders"), []byte("a mistake")))
	opts := backupfile.RestoreOptions{
		Overwrite:   true, // the store is not empty
		MinRevision: 1000, // above every revision that clients have seen
		KeysOnly:    true, // leave the users and quotas as they are
		Progress:    func(keys uint64) { slog.Debug("restoring", "keys", keys) },
	}
	restored := must(backupfile.Restore(ctx, c, &file, opts))
	summarize(written, restored)
	fmt.Println(string(must(c.Get(ctx, []byte("topics/orders"))).Value))
	// Output:
	// 1 of 1 keys of revision 1, 0 leases, 0 access records
	// streams omitted: false
	// 3 partitions
}

// summarize tells the operator what came back, and what did not.
func summarize(w backupfile.Written, r backupfile.Restored) {
	fmt.Printf("%d of %d keys of revision %d, %d leases, %d access records\n",
		r.Keys, w.Keys, w.Revision, r.Leases, r.Records)
	fmt.Println("streams omitted:", r.StreamsOmitted)
	for _, warning := range slices.Concat(w.Warnings, r.Warnings) {
		fmt.Println("warning:", warning)
	}
}
