package table_test

import (
	"bytes"
	"context"
	"encoding/gob"
	"encoding/json"
	"maps"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/table/rowcodec"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// packed is a row that its own methods store, as JSON if its content says so, and otherwise with gob.
type packed[T any] struct{ V T }

func (p packed[T]) MarshalBinary() ([]byte, error) {
	if _, ok := any(p.V).(interface{ asJSON() }); ok {
		return json.Marshal(struct{ V T }(p))
	}
	var out bytes.Buffer
	err := gob.NewEncoder(&out).Encode(p.V)
	return out.Bytes(), err
}

func (p *packed[T]) UnmarshalBinary(data []byte) error {
	if json.Valid(data) {
		return json.Unmarshal(data, (*struct{ V T })(p))
	}
	return gob.NewDecoder(bytes.NewReader(data)).Decode(&p.V)
}

// These are versions of a row type whose methods write JSON.
type (
	jsonPurse     purse
	wideJSONPurse widePurse
	retaggedPurse struct {
		ID      int
		Balance int `json:"cents"`
	}
)

func (jsonPurse) asJSON()     {}
func (wideJSONPurse) asJSON() {}
func (retaggedPurse) asJSON() {}

func TestAnOldVersionKeepsANewFieldInTheJSONOfItsMethods(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		older := purses[packed[jsonPurse]](nil)
		newer := purses[packed[wideJSONPurse]](nil).On(db)
		require.NoError(t, newer.Put(ctx, 1, packed[wideJSONPurse]{wideJSONPurse{1, 5, 500}}))
		older.Migrate("double", func(_ int, p *packed[jsonPurse]) error {
			p.V.ID *= 2
			return nil
		})
		require.NoError(t, table.Prepare(ctx, db, older))
		require.NoError(t, older.On(db).Put(ctx, 1, packed[jsonPurse]{jsonPurse{2, 6}}))
		row, err := newer.Get(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, wideJSONPurse{2, 6, 500}, row.V)
	})
}

func TestAnOldVersionCannotEraseANewFieldThatMethodsStore(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		newer := purses[packed[widePurse]](nil).On(db)
		require.NoError(t, newer.Put(ctx, 1, packed[widePurse]{widePurse{1, 5, 500}}))
		older := purses[packed[purse]](nil)
		require.NoError(t, table.Prepare(ctx, db, older))
		require.ErrorContains(t, older.On(db).Put(ctx, 1, packed[purse]{purse{1, 6}}), "removed=V.Cents")
		require.NoError(t, older.On(db).Put(ctx, 1, packed[purse]{purse{1, 5}}), "an unchanged row")
		require.NoError(t, older.On(db).Put(ctx, 2, packed[purse]{purse{2, 5}}), "a new row")
		require.NoError(t, older.On(db).Put(ctx, 2, packed[purse]{purse{2, 6}}), "its own row")
		row, err := newer.Get(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, widePurse{1, 5, 500}, row.V)

		same := func(_ int, p packed[purse]) (packed[purse], error) { return p, nil }
		erasing := table.Convert(purses[packed[purse]](nil), "erase", same)
		require.NoError(t, table.Prepare(ctx, db, erasing))
		require.NoError(t, erasing.On(db).Put(ctx, 1, packed[purse]{purse{1, 6}}))
	})
}

func TestARenamedFieldThatMethodsStoreIsRefused(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		first := purses[packed[jsonPurse]](nil)
		require.NoError(t, first.On(db).Put(ctx, 1, packed[jsonPurse]{jsonPurse{1, 500}}))
		for name, renamed := range map[string]func() error{
			"field": func() error { return table.Prepare(ctx, db, purses[packed[renamedPurse]](nil)) },
			"field with a tag that the methods ignore": func() error {
				return table.Prepare(ctx, db, purses[packed[taggedPurse]](nil))
			},
			"key": func() error {
				_, err := purses[packed[retaggedPurse]](nil).On(db).Get(ctx, 1)
				return err
			},
		} {
			err := renamed()
			require.ErrorIs(t, err, table.ErrEncodingMismatch, name)
			require.ErrorContains(t, err, `removed=V.Balance"`, name)
		}

		// Release 0.12 has recorded only the paths.
		c, err := tablecatalog.Parse([]byte(dump(t, db, "purses/catalog")["purses/catalog"]))
		require.NoError(t, err)
		maps.DeleteFunc(c.Fields, func(key string, _ []string) bool { return rowcodec.IsRecord(key) })
		putRaw(t, db, "purses/catalog", string(c.Marshal()))
		require.ErrorIs(t, table.Prepare(ctx, db, purses[packed[renamedPurse]](nil)), table.ErrEncodingMismatch)
		require.NoError(t, table.Prepare(ctx, db, purses[packed[jsonPurse]](nil)), "an upgrade of the library")

		require.NoError(t, table.Prepare(ctx, db, purses[packed[replacedPurse]](nil)), "a declared removal")
		require.NoError(t, table.Prepare(ctx, db, purses[packed[jsonPurse]](nil)), "a rollback")
	})
}
