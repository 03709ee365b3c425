package table_test

import (
	"bytes"
	"context"
	"encoding/gob"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// packed is a row that its own methods store, as JSON if its content says so, and otherwise with gob.
type packed[T any] struct{ V T }

func (p packed[T]) MarshalBinary() ([]byte, error) {
	if _, ok := any(p.V).(interface{ asJSON() }); ok {
		return json.Marshal(p.V)
	}
	var out bytes.Buffer
	err := gob.NewEncoder(&out).Encode(p.V)
	return out.Bytes(), err
}

func (p *packed[T]) UnmarshalBinary(data []byte) error {
	if json.Valid(data) {
		return json.Unmarshal(data, &p.V)
	}
	return gob.NewDecoder(bytes.NewReader(data)).Decode(&p.V)
}

// These are versions of a row type whose methods write JSON.
type (
	jsonPurse     purse
	wideJSONPurse widePurse
)

func (jsonPurse) asJSON()     {}
func (wideJSONPurse) asJSON() {}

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

		erasing := table.Convert(purses[packed[purse]](nil), "erase", func(_ int, p packed[purse]) (packed[purse], error) {
			return p, nil
		})
		require.NoError(t, table.Prepare(ctx, db, erasing))
		require.NoError(t, erasing.On(db).Put(ctx, 1, packed[purse]{purse{1, 6}}))
	})
}
