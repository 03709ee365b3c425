package ours

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/mirror"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

func surveyValue(size int) []byte {
	value := make([]byte, size)
	rand.Read(value)
	return value
}

func (s surveyor) keyFeatures() []feature {
	ctx, db, n, calls := s.ctx, s.db, s.keys, s.calls()
	prefix := []byte("k/")
	key := func(i int) []byte { return fmt.Appendf(nil, "k/%09d", scattered(i, n)) }
	put := func(i int) kv.Op { return kv.Put(key(i), surveyValue(100)) }
	read := func(opts kv.RangeOptions) error { return errorOf(db.Range(ctx, opts)) }
	last := kv.RangeOptions{Prefix: []byte("k/0000"), Limit: 1, Reverse: true} // A transaction's visits are limited.
	var loaded kv.Revision
	return []feature{
		{name: "put in batches", units: n, do: func(int) error { return s.inBatches(n, put) }},
		{name: "put of a rare key", do: func(int) (err error) {
			loaded, err = db.Put(ctx, []byte("rare"), nil)
			return err
		}},
		{name: "overwrite in batches", units: n / 2, do: func(int) error { return s.inBatches(n/2, put) }},
		{name: "put", calls: calls, command: "put k/000000001 x",
			do: func(i int) error { return errorOf(db.Put(ctx, key(i), surveyValue(100))) }},
		{name: "get", calls: calls, command: "get rare", do: func(i int) error { return errorOf(db.Get(ctx, key(i))) }},
		{name: "put of 256 KiB", calls: 5,
			do: func(int) error { return errorOf(db.Put(ctx, []byte("large"), surveyValue(256<<10))) }},
		{name: "get of 256 KiB", calls: 5, command: "get large",
			do: func(int) error { return errorOf(db.Get(ctx, []byte("large"))) }},
		{name: "range of 100", calls: calls, command: "range k/ --limit 100",
			do: func(i int) error { return read(kv.RangeOptions{From: key(i), To: []byte("k0"), Limit: 100}) }},
		{name: "range of 100 in reverse", calls: calls, command: "range k/ --limit 100 --reverse",
			do: func(i int) error { return read(kv.RangeOptions{To: key(i), Limit: 100, Reverse: true}) }},
		{name: "range of 100 in the past", calls: calls,
			do: func(i int) error { return read(kv.RangeOptions{From: key(i), Limit: 100, Revision: loaded}) }},
		{name: "all keys", units: n, command: "range k/",
			do: func(int) error { return readAll(coord.All(ctx, db, kv.RangeOptions{Prefix: prefix}), n) }},
		{name: "count", calls: 5, command: "range k/ --count-only",
			do: func(int) error { return read(kv.RangeOptions{Prefix: prefix, CountOnly: true}) }},
		{name: "Txn with a put and the last key", calls: 5,
			do: func(i int) error { return errorOf(db.Txn(ctx, kv.Do(put(i), kv.Range(last)))) }},
		{name: "Update of a key", calls: calls, do: func(i int) error {
			return kv.Update(ctx, db, func(tx *kv.Tx) error {
				item, err := tx.Get(key(i))
				tx.Put(key(i), item.Value)
				return err
			})
		}},
		{name: "Update with a count", calls: 5, do: func(int) error {
			return kv.Update(ctx, db, func(tx *kv.Tx) error {
				tx.Put([]byte("counted"), nil)
				return errorOf(tx.Count(kv.RangeOptions{Prefix: last.Prefix}))
			})
		}},
		{name: "PutNext", calls: calls,
			do: func(int) error { return errorOf(coord.PutNext(ctx, db, []byte("next/"), nil, kv.PutOptions{})) }},
		{name: "watch a backlog", units: n,
			do: func(int) error { return s.watch(kv.WatchOptions{Prefix: prefix, Revision: 1}, n) }},
		{name: "watch with Previous", units: n / 2, do: func(int) error {
			return s.watch(kv.WatchOptions{Prefix: prefix, Revision: loaded + 1, Previous: true}, n/2)
		}},
		{name: "watch one key behind a backlog", calls: 3,
			do: func(int) error { return s.watch(kv.WatchOptions{Prefix: []byte("rare"), Revision: 1}, 1) }},
		{name: "mirror", units: n, do: func(int) error {
			m := mirror.New(ctx, db, mirror.Options{Prefix: prefix})
			defer m.Close()
			return errorOf(m.Snapshot(ctx))
		}},
		{name: "status", command: "status"},
		{name: "prefixes", units: n, command: "prefixes"},
		{name: "backup", units: n, command: "backup"},
		{name: "table list beside keys", command: "table list"},
		{name: "locks beside keys", command: "locks"},
		{name: "DeletePrefix", units: n, command: "del k/ --prefix",
			do: func(int) error { return errorOf(db.DeletePrefix(ctx, prefix)) }},
		{name: "deletes", units: n, command: "deletes"},
		{name: "first key of an emptied prefix", calls: 5,
			do: func(int) error { return read(kv.RangeOptions{Prefix: prefix, Limit: 1}) }},
	}
}

func (s surveyor) streamFeatures() []feature {
	ctx, db, n, calls := s.ctx, s.db, s.keys, s.calls()
	events := db.Stream("events")
	jobs := stream.New[int]("jobs")
	read := func(i, limit int) error {
		return errorOf(events.Read(ctx, kv.StreamReadOptions{Offset: uint64(scattered(i, n)), Limit: limit}))
	}
	var middle time.Time
	return []feature{
		{name: "stream: append in batches", units: n, do: func(int) error {
			return s.inBatches(n, func(i int) kv.Op {
				if i == n/2 {
					middle = time.Now()
				}
				return kv.Append("events", surveyValue(100))
			})
		}},
		{name: "stream: read 1", calls: calls, command: fmt.Sprint("stream tail events --count 1 --from ", n/2),
			do: func(i int) error { return read(i, 1) }},
		{name: "stream: read 100", calls: calls, do: func(i int) error { return read(i, 100) }},
		{name: "stream: OffsetAt", calls: calls, do: func(int) error { return errorOf(events.OffsetAt(ctx, middle)) }},
		{name: "stream: consume", units: n, command: "stream tail events --all --follow=false", do: func(int) error {
			return s.until(n, func(ctx context.Context, done func()) error {
				return stream.Consume(ctx, db, "events", "reader", func(*kv.Tx, stream.Message) error {
					done()
					return nil
				})
			})
		}},
		{name: "stream: append", calls: calls, command: "stream append events x",
			do: func(int) error { return errorOf(events.Append(ctx, surveyValue(100))) }},
		{name: "stream: trim half", command: fmt.Sprint("stream trim events ", n/2),
			do: func(int) error { return events.Trim(ctx, uint64(n/2)) }},
		{name: "stream: create", units: n / 20, do: func(int) error {
			return s.inBatches(n/20, func(i int) kv.Op { return kv.Append(fmt.Sprint("s-", i), nil) })
		}},
		{name: "stream: list 5", calls: 5, command: "stream list s-1",
			do: func(int) error { return errorOf(db.Streams(ctx, kv.StreamListOptions{Prefix: "s-", Limit: 5})) }},
		{name: "jobs: append with keys", calls: n / 100, units: 10, do: func(call int) error {
			return kv.Update(ctx, db, func(tx *kv.Tx) error {
				for i := range 10 {
					jobs.Append(tx, i, stream.Key(fmt.Sprint(call)))
				}
				return nil
			})
		}},
		{name: "jobs: work", units: n / 100 * 10, do: func(int) error {
			return s.until(n/100*10, func(ctx context.Context, done func()) error {
				opts := stream.WorkOptions{Concurrency: 16, Logger: slog.New(slog.DiscardHandler)}
				return jobs.Work(ctx, db, "worker", opts, func(context.Context, stream.Job[int]) error {
					done()
					return nil
				})
			})
		}},
		{name: "jobs: list consumers", calls: 5, command: "stream consumers jobs",
			do: func(int) error { return readAll(stream.Consumers(ctx, db, "jobs"), 1) }},
	}
}

func (s surveyor) leaseFeatures() []feature {
	ctx, db, n, calls := s.ctx, s.db, s.keys, s.calls()
	var lease kv.LeaseID
	withSession := func(use func(*coord.Session) error) func(int) error {
		return func(int) error {
			session, err := coord.NewSession(ctx, db, coord.SessionOptions{TTL: time.Minute})
			if err != nil {
				return err
			}
			return errors.Join(use(session), session.Close(ctx))
		}
	}
	return []feature{
		{name: "lease: grant", calls: n / 100, do: func(int) (err error) {
			lease, err = db.Grant(ctx, time.Hour)
			return err
		}},
		{name: "lease: list", command: "lease list"},
		{name: "lease: renew", calls: calls, do: func(int) error { return db.KeepAlive(ctx, lease) }},
		{name: "lease: put in batches", units: n / 10, do: func(int) error {
			return s.inBatches(n/10, func(i int) kv.Op {
				return kv.PutWith(fmt.Append(nil, "leased/", i), nil, kv.PutOptions{Lease: lease})
			})
		}},
		{name: "session, lock and unlock", calls: calls, do: withSession(func(session *coord.Session) error {
			mutex := coord.NewMutex(session, "lock")
			return errors.Join(errorOf(mutex.Lock(ctx)), mutex.Unlock(ctx))
		})},
		{name: "session and campaign", calls: calls, do: withSession(func(session *coord.Session) error {
			return errorOf(coord.NewElection(session, "election").Campaign(ctx, nil))
		})},
		{name: "locks beside leases", command: "locks"},
		{name: "lease: revoke", units: n / 10, do: func(int) error { return db.Revoke(ctx, lease) }},
	}
}

// surveyUser is the row of the survey's table.
type surveyUser struct {
	Email, Name  string
	Team, Visits int
}

func (s surveyor) tableFeatures() []feature {
	const teamSize = 20
	ctx, db, n, calls := s.ctx, s.db, s.keys/100*teamSize, s.calls()
	teams := n / teamSize
	row := func(i int) surveyUser {
		return surveyUser{Email: fmt.Sprint(i, "@example.com"), Name: fmt.Sprint("user ", i), Team: i % teams}
	}
	rows := func(yield func(int, surveyUser) bool) {
		for i := 0; i < n && yield(i, row(i)); i++ {
		}
	}
	users := table.New[int, surveyUser]("users")
	byEmail := table.UniqueIndex(users, "email", func(u surveyUser) string { return u.Email })
	byTeam := table.Index(users, "team", func(u surveyUser) int { return u.Team })
	bound := users.On(db)
	count := func(int) error { return errorOf(users.Query().Count(ctx, db)) }
	return []feature{
		{name: "table: Prepare", do: func(int) error { return table.Prepare(ctx, db, users) }},
		{name: "table: Load", units: n,
			do: func(int) error { return errorOf(bound.Load(ctx, rows, table.BulkOptions{})) }},
		{name: "table: put", calls: calls, do: func(i int) error { return bound.Put(ctx, i, row(i)) }},
		{name: "table: get", calls: calls, command: "table get users 7",
			do: func(i int) error { return errorOf(bound.Get(ctx, scattered(i, n))) }},
		{name: "table: unique lookup", calls: calls, command: "table rows users --index email 7@example.com",
			do: func(i int) error { return errorOf(byEmail.Where(row(scattered(i, n)).Email).First(ctx, db)) }},
		{name: "table: query of 20", calls: calls, command: "table rows users --index team 0",
			do: func(i int) error { return readAll(byTeam.Where(i%teams).Rows(ctx, db), teamSize) }},
		{name: "table: all rows", units: n, command: "table rows users",
			do: func(int) error { return readAll(users.Query().Rows(ctx, db), n) }},
		{name: "table: all rows by index", units: n, command: "table rows users --index team",
			do: func(int) error { return readAll(byTeam.Query().Rows(ctx, db), n) }},
		{name: "table: all rows in Read", units: n, do: func(int) error {
			return kv.Read(ctx, db, func(tx *kv.Tx) error { return readAll(byTeam.Query().RowsIn(tx), n) })
		}},
		{name: "table: count", calls: 5, command: "table list users/", do: count},
		{name: "table: NextID", calls: calls, do: func(int) error { return errorOf(table.NextID(ctx, db, users)) }},
		{name: "table: update 20 rows", calls: calls, do: func(i int) error {
			return kv.Update(ctx, db, func(tx *kv.Tx) error {
				for row, err := range byTeam.Where(i % teams).RowsIn(tx) {
					if err != nil {
						return err
					}
					row.Value.Visits++
					users.Put(tx, row.Key, row.Value)
				}
				return nil
			})
		}},
		{name: "table: mirror", units: n, do: func(int) error {
			m := users.Mirror(ctx, db)
			defer m.Close()
			return errorOf(m.Snapshot(ctx))
		}},
		{name: "table: Verify", units: n, do: func(int) error { return byEmail.Verify(ctx, db) }},
		{name: "table: Rebuild", units: n, do: func(int) error { return byTeam.Rebuild(ctx, db) }},
		{name: "table: build a unique index", units: n, do: func(int) error {
			table.UniqueIndex(users, "name", func(u surveyUser) string { return u.Name })
			return table.Prepare(ctx, db, users)
		}},
		{name: "table: migrate", units: n, do: func(int) error {
			return table.Prepare(ctx, db, users.Migrate("visit", func(_ int, u *surveyUser) error {
				u.Visits++
				return nil
			}))
		}},
		{name: "table: put with a TTL", calls: calls,
			do: func(i int) error { return bound.PutWith(ctx, i, row(i), table.PutOptions{TTL: time.Hour}) }},
		{name: "table: count with TTLs", calls: 5, do: count},
		{name: "table: Delete by index", units: (teams + 1) / 2 * teamSize, do: func(int) error {
			return errorOf(byTeam.Query().From(teams/2).Delete(ctx, db, table.BulkOptions{}))
		}},
		{name: "table: Drop", units: teams / 2 * teamSize,
			do: func(int) error { return users.Drop(ctx, db, table.BulkOptions{}) }},
	}
}
