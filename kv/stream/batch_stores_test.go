package stream_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// wrappedDB hides the type of a DB, as a user's tracing would.
type wrappedDB struct{ kv.DB }

func TestAReadOfAnotherStoreNeitherEndsABatchNorFails(t *testing.T) {
	for name, open := range map[string]func(t *testing.T, own *kvtest.Cluster) kv.DB{
		"cluster": func(t *testing.T, _ *kvtest.Cluster) kv.DB {
			return kvtest.NewWith(t, 1, kvtest.Options{Seed: 2}).Store(0)
		},
		"client of a cluster": func(t *testing.T, _ *kvtest.Cluster) kv.DB {
			db := kvtest.NewWith(t, 1, kvtest.Options{Seed: 2}).Client()
			_, err := db.Put(t.Context(), []byte("connected"), nil)
			require.NoError(t, err)
			return db
		},
		"group": func(t *testing.T, own *kvtest.Cluster) kv.DB { return own.Host(0).Store("other") },
		"client of a group": func(t *testing.T, own *kvtest.Cluster) kv.DB {
			return own.ClientWith(client.Options{Group: "other"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				own := kvtest.NewWith(t, 1, kvtest.Options{Seed: 1, Configure: func(_ int, opts *kv.HostOptions) {
					other := opts.Groups[0]
					other.ID, other.Name = 3, "other"
					opts.Groups = append(opts.Groups, other)
				}})
				f := fixture{t, t.Context(), &wrappedDB{own.Store(0)}}
				f.readBesideSlowHandler(open(t, own))
				out := f.messages("out")
				require.Equal(t, out[0].Revision, out[1].Revision, "one batch")
			})
		})
	}
}

func TestTheFirstReadOfAClientOfAnotherClusterDoesNotFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fixture{t, t.Context(), kvtest.NewWith(t, 1, kvtest.Options{Seed: 1}).Client()}
		f.readBesideSlowHandler(kvtest.NewWith(t, 1, kvtest.Options{Seed: 2}).Client())
	})
}

// readBesideSlowHandler waits for "out" in other, while a batch that has appended to "out" stays open.
func (f fixture) readBesideSlowHandler(other kv.DB) {
	slow := make(chan struct{}, 2)
	f.publish("a", "b")
	f.start(stream.Options{}, func(tx *kv.Tx, msg stream.Message) error {
		if msg.Offset == 1 {
			slow <- struct{}{}
			time.Sleep(8 * time.Second)
		}
		return forward(tx, msg)
	})
	<-slow
	page, err := other.ReadStream(f.ctx, "out", kv.StreamReadOptions{Wait: 7 * time.Second})
	require.NoError(f, err)
	require.Empty(f, page.Messages)
	f.await(caughtUp)
	require.Equal(f, []string{"a", "b"}, f.bodies("out"))
}

func TestAReadThroughAnotherHandleOfTheStoreSeesTheEarlierMessages(t *testing.T) {
	handles := map[string]func(*kvtest.Cluster) kv.DB{
		"leader":   func(c *kvtest.Cluster) kv.DB { return c.Store(0) },
		"follower": func(c *kvtest.Cluster) kv.DB { return c.Store(1) },
		"client":   func(c *kvtest.Cluster) kv.DB { return &wrappedDB{c.Client()} },
	}
	for _, pair := range [][2]string{
		{"leader", "follower"}, {"leader", "client"}, {"client", "leader"}, {"client", "client"},
	} {
		t.Run(fmt.Sprint(pair), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kvtest.New(t, 3)
				f := fixture{t, t.Context(), handles[pair[0]](c)}
				reader := fixture{t, t.Context(), handles[pair[1]](c)}
				f.publish("a", "b", "c", "d")
				f.start(stream.Options{}, func(tx *kv.Tx, _ stream.Message) error {
					tx.Append("out", fmt.Append(nil, len(reader.messages("out"))))
					return nil
				})
				f.await(caughtUp)
				require.Equal(t, numbers(0, 4), f.bodies("out"))
			})
		})
	}
}
