package backupfile_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"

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
	}
	restored := must(backupfile.Restore(ctx, c, &file, opts))
	fmt.Println(written.Keys, restored.Keys, string(must(c.Get(ctx, []byte("topics/orders"))).Value))
	fmt.Println("streams omitted:", restored.StreamsOmitted)
	// Output:
	// 1 1 3 partitions
	// streams omitted: false
}
