package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// openEmbedded opens the directories 1 to 3, which an embedded service wrote, and waits until its nodes are ready.
func (c releasedCluster) openEmbedded(base int, options kv.Options) []*kv.Store {
	for node := 1; node <= 3; node++ {
		options.Seeds = append(options.Seeds, fmt.Sprintf("127.0.0.1:%d", base+10*node+2))
	}
	options.Voters = 3
	options.AllowJoin = true
	options.GroupOptions.SegmentSize = 1 << 16
	options.Logger = slog.New(slog.DiscardHandler)

	var stores []*kv.Store
	c.t.Cleanup(func() {
		var closing sync.WaitGroup
		for _, store := range stores {
			closing.Go(func() { assert.NoError(c.t, store.Close()) })
		}
		closing.Wait()
	})
	for i, address := range options.Seeds {
		options.Dir = filepath.Join(c.dir, strconv.Itoa(i+1))
		options.Listen = address
		store, err := kv.Open(options)
		require.NoError(c.t, err)
		stores = append(stores, store)
	}
	for _, store := range stores {
		eventually(c.t, "the node is ready", func() bool { return store.Host().Ready() == nil })
	}
	return stores
}

func (c releasedCluster) number(file string) uint64 {
	n, err := strconv.ParseUint(c.read(file), 10, 64)
	require.NoError(c.t, err)
	return n
}

// checkPastRevisions reads every uncompacted revision of a Pebble store of 0.12 on each replica. The logs are trimmed,
// so most of those revisions are only in the engine's files. The file changes.json has the writer's own account.
func checkPastRevisions(t *testing.T, name string) {
	c, base := unpackReleased(t, filepath.Join("history", name))
	var changes []struct {
		Revision   kv.Revision
		Key, Value []byte
		Lease      kv.LeaseID
		Deleted    bool
	}
	require.NoError(t, json.Unmarshal([]byte(c.read("changes.json")), &changes))
	type version struct {
		value    string
		revision kv.Revision
		lease    kv.LeaseID
	}
	keys := map[string]version{}
	past := map[kv.Revision]map[string]version{}
	for _, change := range changes {
		keys[string(change.Key)] = version{string(change.Value), change.Revision, change.Lease}
		if change.Deleted {
			delete(keys, string(change.Key))
		}
		past[change.Revision] = maps.Clone(keys)
	}

	oldest := kv.Revision(c.number("compacted.txt"))
	for _, store := range c.openEmbedded(base, kv.Options{Engine: kv.Pebble, KeepHistory: -1}) {
		for revision, want := range past {
			page, err := store.Range(patient(t), kv.RangeOptions{Prefix: []byte("k/"), Revision: revision})
			if revision < oldest {
				require.ErrorIs(t, err, kv.ErrCompacted)
				continue
			}
			require.NoError(t, err)
			got := map[string]version{}
			for _, item := range page.Items {
				got[string(item.Key)] = version{string(item.Value), item.ModRevision, item.Lease}
			}
			require.Equal(t, want, got, "revision %d", revision)
		}
	}
}

type releasedMail struct {
	To   string
	Note string `msgpack:",omitempty"`
}

var (
	releasedInvoices = table.New[int64, string]("invoices")
	releasedMails    = stream.New[releasedMail]("mails")
)

// checkReplacedStore opens three nodes of 0.12 and their archive. The store "tenant" was replaced by its earlier state,
// "copy" is a paused copy of it, and "gone" has the name of a dropped store.
func checkReplacedStore(t *testing.T, name string, engine kv.EngineKind) {
	c, base := unpackReleased(t, filepath.Join("replaced", name))
	succeed(t, "backup", "verify", filepath.Join(c.dir, "archive"))
	host := c.openEmbedded(base, kv.Options{
		Engine:  engine,
		Secret:  c.read("secret"),
		Archive: kv.ArchiveOptions{Storage: archive.Dir(filepath.Join(c.dir, "archive")), RestoreIfEmpty: true},
	})[0].Host()
	tenant, paused := host.DB("tenant"), host.DB("copy")
	require.Equal(t, c.read("tenant.txt"), tenantContent(t, tenant))
	require.Equal(t, c.read("copy.txt"), tenantContent(t, paused))
	require.Equal(t, c.read("gone.txt"), plainKeys(t, host.DB("gone")))
	checkMigratedAccounts(t, tenant)

	id, err := table.NextID(patient(t), tenant, releasedInvoices)
	require.NoError(t, err)
	require.Greater(t, uint64(id), c.number("id.txt"), "the replaced store drew that ID")
	wasPaused, err := stream.ResumeAll(patient(t), paused)
	require.NoError(t, err)
	require.True(t, wasPaused)

	ctx, stop := context.WithCancel(patient(t))
	defer stop()
	recipients := make(chan string, 2)
	err = releasedMails.Work(ctx, tenant, "send", stream.WorkOptions{Concurrency: 1},
		func(_ context.Context, job stream.Job[releasedMail]) error {
			recipients <- job.Value.To
			stop()
			return nil
		})
	require.NotEmpty(t, recipients, "the worker ended with %v", err)
	require.Equal(t, "first", <-recipients)

	// Both restores need the archive's proof that it has all writes.
	dropped, err := time.Parse(time.RFC3339Nano, c.read("declared-time.txt"))
	require.NoError(t, err)
	_, err = host.RestoreGroup(patient(t), kv.GroupRestore{Name: "declared", From: "gone", Time: dropped})
	require.NoError(t, err)
	require.Equal(t, c.read("declared.txt"), plainKeys(t, host.DB("declared")))
	back := kv.GroupRestore{Name: "tenant", From: c.read("replaced-name.txt"), Replace: true}
	_, err = host.RestoreGroup(patient(t), back)
	require.NoError(t, err)
	require.Equal(t, c.read("replaced.txt"), tenantContent(t, host.DB("tenant")))
}

// checkMigratedAccounts reads a row from before a migration, one from after it, and one that an old program added.
func checkMigratedAccounts(t *testing.T, db kv.DB) {
	type key struct{ Region, Name string }
	type account struct {
		_            struct{} `table:"removed=Owner"`
		Euros, Cents int
	}
	accounts := table.New[key, account]("accounts").Migrate("cents", func(_ key, a *account) error {
		a.Cents += 100 * a.Euros // A second run would show.
		return nil
	})
	byEuros := table.Index(accounts, "euros", func(a account) int { return a.Euros })
	cents := map[string]int{}
	for row, err := range byEuros.Query().Rows(patient(t), db) {
		require.NoError(t, err)
		cents[row.Key.Name] = row.Value.Cents
	}
	require.Equal(t, map[string]int{"early": 100, "new": 250, "late": 300}, cents)
}

// plainKeys lists the keys below k/, in the form of the expected files.
func plainKeys(t *testing.T, db kv.DB) string {
	page, err := db.Range(patient(t), kv.RangeOptions{Prefix: []byte("k/")})
	require.NoError(t, err)
	var text strings.Builder
	for _, i := range page.Items {
		fmt.Fprintf(&text, "%q %d %d %d %d %s\n", i.Key, i.CreateRevision, i.ModRevision, i.Version, i.Lease, i.Value)
	}
	return text.String()
}

// tenantContent lists the plain keys, the invoices and the messages.
func tenantContent(t *testing.T, db kv.DB) string {
	text := plainKeys(t, db)
	for row, err := range releasedInvoices.Query().Rows(patient(t), db) {
		require.NoError(t, err)
		text += fmt.Sprintln(row.Key, row.Value)
	}
	return text + decodedMessages(t, db, "mails", releasedMails.Decode) +
		decodedMessages(t, db, "reports", stream.New[string]("reports").Decode)
}

func decodedMessages[V any](t *testing.T, db kv.DB, name string, decode func(kv.Message) (V, error)) string {
	page, err := db.ReadStream(patient(t), name, kv.StreamReadOptions{})
	require.NoError(t, err)
	var text strings.Builder
	for _, message := range page.Messages {
		value, err := decode(message)
		require.NoError(t, err)
		fmt.Fprintln(&text, message.Offset, value, message.IdempotencyKey())
	}
	return text.String()
}
