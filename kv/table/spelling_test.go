package table_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// mailbox only marshals, to its normal form. Marshaling a label twice changes it twice, so that is no normal form.
type (
	mailbox string
	label   string
)

func (m mailbox) MarshalText() ([]byte, error) { return []byte(strings.ToLower(string(m))), nil }
func (l label) MarshalText() ([]byte, error)   { return []byte("#" + l), nil }

type subscriber struct {
	Main   mailbox
	Others []mailbox
	ByRole map[string]*mailbox
	Any    any
	Exact  mailbox `table:"store=value"`
	Label  label
	Visits int
}

func (s subscriber) addresses() (all []string) {
	all = append(all, string(s.Main), string(s.Exact), string(s.Label))
	for _, m := range s.Others {
		all = append(all, string(m))
	}
	for _, m := range s.ByRole {
		all = append(all, string(*m))
	}
	if s.Any != nil {
		all = append(all, fmt.Sprintf("%s", s.Any)) // MessagePack reads a marshaled text back as bytes.
	}
	return slices.DeleteFunc(all, func(address string) bool { return address == "" })
}

func eachSubscribersTable(t *testing.T, test func(*testing.T, context.Context, kv.DB, *table.Table[int, subscriber])) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		for name, codec := range map[string]table.Codec{"msgpack": nil, "json": table.JSON{}} {
			subscribers := table.NewWith[int, subscriber](name, table.Options{Codec: codec})
			table.UniqueMultiIndex(subscribers, "address", subscriber.addresses)
			test(t, ctx, db, subscribers)
		}
	})
}

func TestAUniqueIndexRefusesTheSecondSpellingOfAStoredValue(t *testing.T) {
	eachSubscribersTable(t, func(t *testing.T, ctx context.Context, db kv.DB, subscribers *table.Table[int, subscriber]) {
		rows := subscribers.On(db)
		require.NoError(t, rows.Put(ctx, 1, subscriber{Main: "ann@x"}))
		second := mailbox("Ann@x")
		for _, s := range []subscriber{
			{Main: second}, {Others: []mailbox{"Bob@x", second}}, {ByRole: map[string]*mailbox{"a": &second}}, {Any: second},
		} {
			var duplicate *table.DuplicateError
			require.ErrorAs(t, rows.Put(ctx, 2, s), &duplicate, "%+v", s)
			require.EqualValues(t, 1, duplicate.Other)
			require.ErrorIs(t, rows.Create(ctx, 2, s), table.ErrDuplicate)
			_, err := rows.Load(ctx, maps.All(map[int]subscriber{2: s}), table.BulkOptions{})
			require.ErrorIs(t, err, table.ErrDuplicate)
		}
		require.NoError(t, rows.Put(ctx, 1, subscriber{Main: second}), "a row does not collide with itself")
		stored, err := rows.Get(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, second, stored.Main)
	})
}

func TestSecondSpellingsRefuseNothingElse(t *testing.T) {
	eachSubscribersTable(t, func(t *testing.T, ctx context.Context, db kv.DB, subscribers *table.Table[int, subscriber]) {
		rows := subscribers.On(db)
		for key, s := range []subscriber{
			{Main: "Ann@x"}, {Main: "ann@x"}, {Exact: "ANN@x", Main: "Bob@x"}, {Label: "#a"}, {Label: "a"},
		} {
			require.NoError(t, rows.Put(ctx, key, s))
		}
		// A row stays writable although another has its second spelling.
		require.NoError(t, rows.Put(ctx, 0, subscriber{Main: "Ann@x", Visits: 1}))
		require.NoError(t, rows.Put(ctx, 0, subscriber{Main: "Ann@x", Others: []mailbox{"Eve@x"}}))
	})
}

func TestAnUnbuiltUniqueIndexRefusesASecondSpelling(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		subscribers := table.New[int, subscriber]("subscribers")
		rows := subscribers.On(store)
		require.NoError(t, rows.Put(ctx, 1, subscriber{Main: "ann@x"}))
		table.UniqueIndex(subscribers, "main", func(s subscriber) mailbox { return s.Main })
		require.ErrorIs(t, rows.Put(ctx, 2, subscriber{Main: "Ann@x"}), table.ErrDuplicate)
		require.NoError(t, rows.Put(ctx, 2, subscriber{Main: "Bob@x"}))
	})
}

func TestAnIndexFunctionNeedNotKnowTheSecondSpelling(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		ranks := map[mailbox]int{"Ann@x": 0, "Bob@x": 1}
		subscribers := table.New[int, subscriber]("subscribers")
		table.UniqueIndex(subscribers, "rank", func(s subscriber) int { return ranks[s.Main] })
		table.UniqueIndex(subscribers, "strict", func(s subscriber) int {
			rank, ok := ranks[s.Main]
			if !ok {
				panic("unknown address")
			}
			return rank
		})
		require.NoError(t, subscribers.On(db).Put(ctx, 1, subscriber{Main: "Ann@x"}))
		_, err := subscribers.On(db).Load(ctx, maps.All(map[int]subscriber{2: {Main: "Bob@x"}}), table.BulkOptions{})
		require.NoError(t, err)
	})
}

func TestAConditionOfAnIndexFunctionMakesNoSecondSpelling(t *testing.T) {
	type account struct {
		Email, State mailbox
		Phone, Note  string
	}
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		for name, codec := range map[string]table.Codec{"msgpack": nil, "json": table.JSON{}} {
			accounts := table.NewWith[int, account](name, table.Options{Codec: codec})
			table.UniqueMultiIndex(accounts, "live", func(a account) []string {
				switch a.State {
				case "Deleted":
					return nil
				case "Moved":
					return []string{"moved"}
				default:
					return []string{string(a.Email), a.Phone}
				}
			})
			rows := accounts.On(db)
			require.NoError(t, rows.Put(ctx, 1, account{Email: "ann@x", State: "Live", Phone: "1", Note: "has moved once"}))
			require.NoError(t, rows.Put(ctx, 2, account{Email: "Ann@x", State: "Deleted", Phone: "1"}))
			require.NoError(t, rows.Put(ctx, 3, account{Email: "ann@x", State: "Moved", Phone: "1"}))

			require.NoError(t, rows.Put(ctx, 4, account{Email: "eve@x", State: "Live", Phone: "bob@x"}))
			require.ErrorIs(t, rows.Put(ctx, 5, account{Email: "Bob@x", State: "Live", Phone: "5"}), table.ErrDuplicate)
		}
	})
}

func TestAMigrationMayKeepASecondSpellingButNotAddOne(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		subscribers := table.New[int, subscriber]("subscribers")
		table.UniqueIndex(subscribers, "main", func(s subscriber) mailbox { return s.Main })
		require.NoError(t, table.Prepare(ctx, store, subscribers))
		for key, main := range []mailbox{"Ann@x", "ann@x", "bob@x", "eve@x"} {
			require.NoError(t, subscribers.On(store).Put(ctx, key, subscriber{Main: main}))
		}
		subscribers.Migrate("visit", func(_ int, s *subscriber) error {
			s.Visits++
			return nil
		})
		require.NoError(t, table.Prepare(ctx, store, subscribers))

		subscribers.Migrate("rename", func(_ int, s *subscriber) error {
			if s.Main == "eve@x" {
				s.Main = "Bob@x"
			}
			return nil
		})
		require.ErrorIs(t, table.Prepare(ctx, store, subscribers), table.ErrDuplicate)
	})
}

func TestAWriteThatAddsNoValueIgnoresTheSecondSpelling(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		seen := map[mailbox]bool{}
		subscribers := table.New[int, subscriber]("subscribers")
		table.UniqueIndex(subscribers, "main", func(s subscriber) mailbox {
			seen[s.Main] = true
			return s.Main
		})
		rows := map[int]subscriber{0: {Main: "Ann@x"}, 1: {Main: "Bob@x"}}
		require.NoError(t, subscribers.On(db).Put(ctx, 0, rows[0]))
		require.NoError(t, subscribers.On(db).PutWith(ctx, 1, rows[1], table.PutOptions{TTL: time.Hour}))
		clear(seen)
		require.NoError(t, kv.Update(ctx, db, func(tx *kv.Tx) error {
			subscribers.PutAll(tx, maps.All(rows))
			return nil
		}))
		require.Equal(t, map[mailbox]bool{"Ann@x": true, "Bob@x": true}, seen)
	})
}

func TestAConversionKeepsBothSpellings(t *testing.T) {
	type former struct{ Mail mailbox }
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		for name, ttl := range map[string]time.Duration{"lasting": 0, "expiring": time.Hour} {
			old := table.New[int, former](name)
			table.UniqueIndex(old, "main", func(f former) mailbox { return f.Mail })
			for key, mail := range []mailbox{"Ann@x", "ann@x"} {
				require.NoError(t, old.On(store).PutWith(ctx, key, former{mail}, table.PutOptions{TTL: ttl}))
			}
			subscribers := table.New[int, subscriber](name)
			table.UniqueIndex(subscribers, "main", func(s subscriber) mailbox { return s.Main })
			table.Convert(subscribers, "rename", func(_ int, f former) (subscriber, error) {
				return subscriber{Main: f.Mail}, nil
			})
			require.NoError(t, table.Prepare(ctx, store, subscribers))
		}
	})
}

func TestOnlyAStringInTheIndexValueHasASecondSpelling(t *testing.T) {
	type address struct{ Kind, Contact mailbox }
	type slot struct {
		Billing bool
		Contact mailbox
	}
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		kinds := table.New[int, address]("kinds")
		table.UniqueIndex(kinds, "slot", func(a address) bool { return a.Kind == "Billing" })
		contacts := table.New[int, address]("contacts")
		table.UniqueIndex(contacts, "slot", func(a address) slot { return slot{a.Kind == "Billing", a.Contact} })
		for _, addresses := range []*table.Table[int, address]{kinds, contacts} {
			rows := addresses.On(store)
			require.NoError(t, rows.Put(ctx, 1, address{"Shipping", "ann b\t@x"}))
			require.NoError(t, rows.Put(ctx, 2, address{"Billing", "Ann B\t@x"}))
			require.ErrorIs(t, rows.Put(ctx, 3, address{"A", "Ann B\t@x"}), table.ErrDuplicate)
		}
	})
}

func TestAStringThatAConditionLeavesOutHasNoSecondSpelling(t *testing.T) {
	type account struct {
		Login        string
		Email, State mailbox
	}
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		accounts := table.New[int, account]("accounts")
		table.UniqueMultiIndex(accounts, "names", func(a account) []string {
			if a.State == "Unverified" {
				return []string{a.Login}
			}
			return []string{a.Login, string(a.Email)}
		})
		rows := accounts.On(db)
		require.NoError(t, rows.Put(ctx, 1, account{Login: "ann", Email: "ann@x"}))
		require.NoError(t, rows.Put(ctx, 2, account{Login: "Ann@x", Email: "Ann@x", State: "Unverified"}))
	})
}
