package table_test

import (
	"bytes"
	"context"
	"log/slog"
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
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
		Email, Name lowered `table:"store=methods"`
		Login       folded  `table:"store=methods"`
		Token       secret  `table:"store=value"`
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

func TestEveryWriteRefusesAnUntaggedStringThatItsMethodsChange(t *testing.T) {
	type login struct{ Token secret }
	type tagged struct {
		Token secret `table:"store=value"`
	}
	row := login{"hunter2"}
	for _, codec := range []table.Codec{nil, table.JSON{}} {
		onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
			options := table.Options{Codec: codec}
			earlier := table.NewWith[int, tagged]("logins", options)
			require.NoError(t, earlier.On(store).Put(ctx, 1, tagged{"stored"}))
			logins := table.NewWith[int, login]("logins", options)
			stored, err := logins.On(store).Get(ctx, 1)
			require.NoError(t, err)
			require.Equal(t, login{"stored"}, stored)

			rows := maps.All(map[int]login{2: row})
			update := func(write func(*kv.Tx)) error {
				return kv.Update(ctx, store, func(tx *kv.Tx) error {
					write(tx)
					return nil
				})
			}
			_, loaded := logins.On(store).Load(ctx, rows, table.BulkOptions{})
			refusals := []error{
				loaded, logins.On(store).Put(ctx, 2, row), logins.On(store).Create(ctx, 2, row),
				update(func(tx *kv.Tx) { logins.PutAll(tx, rows) }),
				update(func(tx *kv.Tx) { stream.NewWith[login]("jobs", codec).Append(tx, row) }),
			}
			logins.Migrate("reset", func(_ int, l *login) error {
				*l = row
				return nil
			})
			for _, err := range append(refusals, table.Prepare(ctx, store, logins)) {
				require.ErrorContains(t, err, "field Token")
				require.ErrorContains(t, err, "store=methods")
				require.NotContains(t, err.Error(), "hunter2")
			}
			require.Len(t, dump(t, store, "logins/row/"), 1)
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
