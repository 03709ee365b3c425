package integration_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

func readyAt(generation int) string {
	return fmt.Sprintf(`t/catalog={"format":1,"indexes":{"i":{"state":"ready","generation":%d}}}`, generation)
}

func markedAt(generation int) string {
	const format = `t/catalog={"format":1,"indexes":{"i":{"state":"unbuilt","generation":%d,"rebuild":true}}}`
	return fmt.Sprintf(format, generation)
}

// tableStore is an empty store, and the backup of a table. intercept can refuse a transaction.
type tableStore struct {
	*kv.Store
	t         *testing.T
	file      string
	intercept func(model.Txn) error
}

func withTableStore(t *testing.T, name string, rows int, test func(*testing.T, *tableStore)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := &tableStore{Store: kvtest.NewWith(t, 1, kvtest.Options{}).Store(0), t: t}
			pairs := []string{readyAt(2), "t/index/i/2/row/0=old", "t/migration/first=done"}
			for i := range rows {
				pairs = append(pairs, fmt.Sprintf("t/row/%d=old", i))
			}
			s.write(pairs...)
			var file bytes.Buffer
			require.NoError(t, s.Backup(t.Context(), &file))
			s.file = file.String()
			_, err := s.DeletePrefix(t.Context(), nil)
			require.NoError(t, err)
			test(t, s)
		})
	})
}

func (s *tableStore) Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	if s.intercept != nil {
		if err := s.intercept(txn); err != nil {
			return model.TxnResult{}, err
		}
	}
	return s.Store.Txn(ctx, txn)
}

func (s *tableStore) write(pairs ...string) {
	var ops []model.Op
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		ops = append(ops, model.Put([]byte(key), []byte(value)))
	}
	_, err := s.Store.Txn(s.t.Context(), model.Do(ops...))
	require.NoError(s.t, err)
}

func (s *tableStore) read(prefix string) string {
	page, err := s.Range(s.t.Context(), model.RangeOptions{Prefix: []byte(prefix)})
	require.NoError(s.t, err)
	var pairs []string
	for _, item := range page.Items {
		pairs = append(pairs, fmt.Sprintf("%s=%s", item.Key, item.Value))
	}
	return strings.Join(pairs, " ")
}

func (s *tableStore) requireRestored(opts backup.Options, catalog string) {
	s.t.Helper()
	_, err := backup.Restore(s.t.Context(), s, strings.NewReader(s.file), opts)
	require.NoError(s.t, err)
	require.Equal(s.t, catalog, s.read("t/catalog"))
}

func TestRestoreLeavesIndexesConsistentOrMarked(t *testing.T) {
	overwrite := backup.Options{Overwrite: true}
	withTableStore(t, "empty store, then overwrite", 1, func(t *testing.T, s *tableStore) {
		s.requireRestored(backup.Options{}, readyAt(2))
		s.requireRestored(overwrite, readyAt(2))
		s.write("t/row/0=new", "t/index/i/2/value/new 0=", "t/migration/second=done")
		s.requireRestored(overwrite, markedAt(2))
		require.Equal(t, "t/migration/first=done", s.read("t/migration/"))
	})
	withTableStore(t, "export", 1, func(t *testing.T, s *tableStore) {
		s.write(readyAt(1), "t/migration/second=done", "u/catalog=shoes")
		s.file = `{"items":[{"key":"t/index/i/4/row/0","value":""},{"key":"t/row/0","value":""},` +
			`{"key":"u/row/0","value":""}],"count":3,"more":false}`
		s.requireRestored(overwrite, markedAt(4))
		require.Equal(t, "t/migration/second=done", s.read("t/migration/"))
		require.Equal(t, "u/catalog=shoes u/row/0=", s.read("u/"))
	})
	withTableStore(t, "rebuilt after each batch", 1100, func(t *testing.T, s *tableStore) {
		generation := 2
		s.requireRestored(backup.Options{Progress: func(uint64) {
			require.Equal(t, markedAt(generation), s.read("t/catalog"), "what a crash would leave")
			generation++
			s.write(readyAt(generation))
		}}, readyAt(4))
	})
	withTableStore(t, "row too large for a transaction", 1, func(_ *testing.T, s *tableStore) {
		s.write(readyAt(3))
		s.file = `{"items":[{"key":"t/row/0","value":""}],"count":1,"more":false}`
		s.intercept = func(txn model.Txn) error {
			if slices.ContainsFunc(txn.Success, func(op model.Op) bool { return string(op.Key) == "t/row/0" }) {
				return model.ErrTooLarge
			}
			return nil
		}
		s.requireRestored(overwrite, markedAt(3))
	})
}

func TestAWriteJustBeforeTheEndOfARestoreKeepsTheMarks(t *testing.T) {
	for name, c := range map[string]struct {
		write, catalog string
		refusal        error
	}{
		"small table":              {"t/row/x=", markedAt(2), nil},
		"large table":              {"t/row/x=", markedAt(2), model.ErrTooLarge},
		"large table, another key": {"other=", readyAt(2), model.ErrTooLarge},
	} {
		withTableStore(t, name, 1, func(_ *testing.T, s *tableStore) {
			s.intercept = func(txn model.Txn) error {
				if !slices.ContainsFunc(txn.Compares, func(c model.Compare) bool { return c.Interval }) {
					return nil
				}
				s.write(c.write)
				return c.refusal
			}
			s.requireRestored(backup.Options{}, c.catalog)
		})
	}
}

var errNoRight = errors.New("denied")

// hiddenCatalog is a store whose user may not read the key t/catalog.
type hiddenCatalog struct{ *tableStore }

func (hiddenCatalog) Get(context.Context, []byte) (model.Item, error) {
	return model.Item{}, errNoRight
}

func TestRestoreRefusesRowsWhoseCatalogItCannotRead(t *testing.T) {
	for name, refusal := range map[string]error{"small row": errNoRight, "large row": model.ErrTooLarge} {
		withTableStore(t, name, 1, func(t *testing.T, s *tableStore) {
			s.write(readyAt(1))
			s.intercept = func(txn model.Txn) error {
				if len(txn.Compares) > 0 {
					return refusal
				}
				return nil
			}
			file := strings.NewReader(`{"items":[{"key":"t/row/0","value":""}],"count":1,"more":false}`)
			opts := backup.Options{Overwrite: true, Refused: func(err error) bool { return errors.Is(err, errNoRight) }}
			_, err := backup.Restore(t.Context(), hiddenCatalog{s}, file, opts)
			require.ErrorIs(t, err, errNoRight)
			require.ErrorContains(t, err, "t/catalog")
			require.Empty(t, s.read("t/row/"))
		})
	}
}

// backUpWithFields replaces the backup by one whose catalog has the fields of rows. Otherwise a write would record
// them in the background, and that change of the catalog may end a restore early.
func (s *tableStore) backUpWithFields(rows table.Bound[string, int]) {
	ctx := s.t.Context()
	require.NoError(s.t, rows.Put(ctx, "x", 1))
	require.NoError(s.t, rows.Delete(ctx, "x"))
	synctest.Wait()
	_, fields, recorded := strings.Cut(s.read("t/catalog"), `"fields":`)
	require.True(s.t, recorded)
	catalog := strings.TrimSuffix(readyAt(2), "}") + `,"fields":` + fields
	s.write(catalog, "t/index/i/2/row/0=old", "t/migration/first=done", "t/row/0=old")
	var file bytes.Buffer
	require.NoError(s.t, s.Backup(ctx, &file))
	s.file = file.String()
	_, err := s.DeletePrefix(ctx, nil)
	require.NoError(s.t, err)
}

func TestALargeTableIsNeverReadyAfterAConcurrentWrite(t *testing.T) {
	for _, write := range []string{"put", "delete"} {
		// The write precedes one of the steps that follow the refused comparison. The restore crashes after that step.
		for step := 1; step <= 2; step++ {
			withTableStore(t, fmt.Sprint(write, step), 1, func(t *testing.T, s *tableStore) {
				rows := table.New[string, int]("t").On(s.Store)
				s.backUpWithFields(rows)
				var steps int
				var refused bool
				s.intercept = func(txn model.Txn) error {
					if slices.ContainsFunc(txn.Compares, func(c model.Compare) bool { return c.Interval }) {
						refused = true
						return model.ErrTooLarge
					}
					if refused {
						steps++
					}
					switch {
					case steps > step:
						return errors.New("crash")
					case steps < step:
						return nil
					case write == "put":
						return rows.Put(t.Context(), "x", 1)
					}
					return rows.Delete(t.Context(), "0")
				}
				_, err := backup.Restore(t.Context(), s, strings.NewReader(s.file), backup.Options{})
				require.ErrorContains(t, err, "crash")
				require.Contains(t, s.read("t/catalog"), `"rebuild":true`)
			})
		}
	}
}
