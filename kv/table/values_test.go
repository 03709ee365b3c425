package table_test

import (
	"bytes"
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

func TestLocationAppliesToValuesButNotToIndexes(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		east := time.FixedZone("east", 9*3600)
		midnight := time.Date(2026, 3, 2, 0, 0, 0, 0, east)
		check := func(at time.Time, err error) {
			t.Helper()
			require.NoError(t, err)
			require.Equal(t, midnight, at)
		}
		days := table.NewWith[int, time.Time]("days", table.Options{Location: east})
		written := table.Index(days, "written", time.Time.Day)
		require.NoError(t, days.On(store).Put(ctx, 1, midnight))
		built := table.Index(days, "built", time.Time.Day)
		var migrated time.Time
		days.Migrate("look", func(_ int, at *time.Time) error {
			migrated = *at
			return nil
		})
		require.NoError(t, table.Prepare(ctx, store, days))
		check(migrated, nil)
		check(days.On(store).Get(ctx, 1))
		row, err := written.Where(midnight.UTC().Day()).First(ctx, store)
		check(row.Value, err)
		row, err = built.Where(midnight.UTC().Day()).First(ctx, store)
		check(row.Value, err)
		require.NoError(t, kv.Update(ctx, store, func(tx *kv.Tx) error {
			check(days.Get(tx, 1))
			days.Put(tx, 1, midnight)
			return nil
		}))
		for batch, err := range days.Watch(ctx, store, table.WatchOptions{Revision: row.Revision + 1, Previous: true}) {
			require.NoError(t, err)
			if len(batch.Events) > 0 {
				check(batch.Events[0].Value, nil)
				check(*batch.Events[0].Previous, nil)
				break
			}
		}
		at, err := table.New[int, time.Time]("days").On(store).Get(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, midnight.UTC(), at)
	})
	require.Panics(t, func() { table.NewWith[int, int]("t", table.Options{Codec: constant{}, Location: time.UTC}) })
}

func TestAValueTypeCanGainMarshalingMethods(t *testing.T) {
	for _, codec := range []table.Codec{nil, table.JSON{}} {
		onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
			opts := table.Options{Codec: codec}
			require.NoError(t, table.NewWith[int, int]("levels", opts).On(store).Put(ctx, 1, int(slog.LevelWarn)))
			levels := table.NewWith[int, slog.Level]("levels", opts)
			require.NoError(t, table.Prepare(ctx, store, levels))
			level, err := levels.On(store).Get(ctx, 1)
			require.NoError(t, err)
			require.Equal(t, slog.LevelWarn, level)
			require.NoError(t, levels.On(store).Put(ctx, 2, level))
		})
	}
}

// lowered is normalized when it is written, folded also when it is read, and secret is hidden.
type (
	lowered string
	folded  string
	secret  string
)

func (l lowered) MarshalText() ([]byte, error) { return bytes.ToLower([]byte(l)), nil }
func (l *lowered) UnmarshalText(text []byte) error {
	*l = lowered(text)
	return nil
}
func (f folded) MarshalText() ([]byte, error) { return lowered(f).MarshalText() }
func (f *folded) UnmarshalText(text []byte) error {
	return (*lowered)(f).UnmarshalText(bytes.ToLower(text))
}
func (secret) MarshalText() ([]byte, error)       { return []byte("[hidden]"), nil }
func (s *secret) UnmarshalText(text []byte) error { return (*lowered)(s).UnmarshalText(text) }

func TestIndexesKeepNormalFormsButNotHiddenOnes(t *testing.T) {
	type user struct {
		Email, Name lowered
		Login       folded
		Token       secret
	}
	for _, codec := range []table.Codec{nil, table.JSON{}} {
		onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
			users := table.NewWith[int, user]("users", table.Options{Codec: codec})
			byEmail := table.UniqueIndex(users, "email", func(u user) lowered { return u.Email })
			byLogin := table.UniqueIndex(users, "login", func(u user) folded { return u.Login })
			rows := users.On(store)
			roundTrip := func(key int, u user) user {
				require.NoError(t, rows.Put(ctx, key, u))
				read, err := rows.Get(ctx, key)
				require.NoError(t, err)
				return read
			}
			require.Equal(t, user{"a@x", "ann", "a", "1"}, roundTrip(1, user{"a@x", "Ann", "a", "1"}))
			byToken := table.UniqueIndex(users, "token", func(u user) secret { return u.Token })
			require.NoError(t, table.Prepare(ctx, store, users))
			require.Equal(t, user{"b@x", "bob", "b", "2"}, roundTrip(2, user{"B@x", "bob", "B", "2"}))
			for _, duplicate := range []user{{"A@x", "", "c", "3"}, {"c@x", "", "A", "3"}, {"c@x", "", "c", "1"}} {
				require.ErrorIs(t, rows.Put(ctx, 3, duplicate), table.ErrDuplicate)
			}
			require.NoError(t, byEmail.Verify(ctx, store))
			require.NoError(t, byLogin.Verify(ctx, store))
			require.NoError(t, byToken.Verify(ctx, store))
		})
	}
}

func TestAnIndexThatIsAddedLaterHasTheEntriesOfRelease05(t *testing.T) {
	type user struct {
		Login folded `table:"store=value"`
	}
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		users := table.New[int, user]("users")
		require.NoError(t, users.On(store).Put(ctx, 1, user{"Ann"}))
		byLogin := table.UniqueIndex(users, "login", func(u user) folded { return u.Login })
		require.NoError(t, table.Prepare(ctx, store, users))
		for _, duplicate := range []folded{"Ann", "ann"} {
			require.ErrorIs(t, users.On(store).Put(ctx, 2, user{duplicate}), table.ErrDuplicate)
		}
		var found []user
		for u, err := range byLogin.All(ctx, store, "ann") {
			require.NoError(t, err)
			found = append(found, u)
		}
		require.Equal(t, []user{{"Ann"}}, found)
		require.NoError(t, byLogin.Verify(ctx, store))
	})
}

// These have no unmarshaling method.
type (
	shownLower  string
	shownMasked string
)

func (s shownLower) MarshalText() ([]byte, error) { return lowered(s).MarshalText() }
func (shownMasked) MarshalText() ([]byte, error)  { return []byte("***"), nil }

func TestOnlyAnIndexedFieldGetsItsDisplayForm(t *testing.T) {
	type user struct {
		Name, Email, Team shownLower
		Card              shownMasked
	}
	for _, codec := range []table.Codec{nil, table.JSON{}} {
		onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
			users := table.NewWith[shownLower, user]("users", table.Options{Codec: codec})
			byEmail := table.UniqueIndex(users, "email", func(u user) string { return string(u.Email) })
			byTeam := table.Index(users, "team", func(u user) shownLower { return u.Team })
			table.UniqueIndex(users, "card", func(u user) shownMasked { return u.Card })
			rows := users.On(store)
			require.NoError(t, rows.Put(ctx, "A", user{"ann", "ann@x", "ops", "1"})) // As release 0.7 stores it.
			require.ErrorIs(t, rows.Put(ctx, "B", user{"Ann", "Ann@x", "Ops", "2"}), table.ErrDuplicate)
			require.NoError(t, rows.Put(ctx, "B", user{"Bob", "Bob@x", "Ops", "2"}))
			row, err := byEmail.Where("bob@x").First(ctx, store)
			require.NoError(t, err)
			require.Equal(t, shownLower("B"), row.Key)
			require.Equal(t, user{"Bob", "bob@x", "ops", "2"}, row.Value)
			count, err := byTeam.Where("ops").Count(ctx, store)
			require.NoError(t, err)
			require.EqualValues(t, 2, count)
			require.NoError(t, byEmail.Verify(ctx, store))
		})
	}
}

func TestAMigrationStoresDisplayFormsForANewIndex(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		emails := table.New[int, shownLower]("emails")
		require.NoError(t, emails.On(store).Put(ctx, 1, "Ann@x"))
		table.UniqueIndex(emails, "email", func(e shownLower) shownLower { return e })
		emails.Migrate("rewrite", func(int, *shownLower) error { return nil })
		require.NoError(t, table.Prepare(ctx, store, emails))
		require.ErrorIs(t, emails.On(store).Put(ctx, 2, "ANN@x"), table.ErrDuplicate)
	})
}
