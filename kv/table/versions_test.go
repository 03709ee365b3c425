package table_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// These are versions of one row type.
type (
	purse        struct{ ID, Balance int }
	renamedPurse struct{ ID, Cents int }
	barePurse    struct{ ID int }
	widePurse    struct{ ID, Balance, Cents int }
	taggedPurse  struct {
		ID    int
		Cents int `msgpack:"Balance" json:"Balance"`
	}
	replacedPurse struct {
		_         struct{} `table:"removed=Balance"`
		ID, Cents int
	}
)

func purses[V any](codec table.Codec) *table.Table[int, V] {
	return table.NewWith[int, V]("purses", table.Options{Codec: codec})
}

// forgetVersions leaves a catalog as release 0.11 would have written it.
func forgetVersions(t *testing.T, db kv.DB, name string) {
	c, err := tablecatalog.Parse([]byte(dump(t, db, name+"/catalog")[name+"/catalog"]))
	require.NoError(t, err)
	maps.DeleteFunc(c.Fields, func(key string, _ []string) bool { return tablecatalog.IsRecord(key) })
	putRaw(t, db, name+"/catalog", string(c.Marshal()))
}

func firstError[T any](all func(func(T, error) bool)) error {
	for _, err := range all {
		return err
	}
	return nil
}

func TestEveryCallOfAVersionWithARenamedFieldFails(t *testing.T) {
	onEachDB(t, func(t *testing.T, ctx context.Context, db kv.DB) {
		require.NoError(t, purses[purse](nil).On(db).Put(ctx, 1, purse{1, 500}))
		before := dump(t, db, "purses/")
		type renamed = *table.Table[int, renamedPurse]
		get := func(r renamed, level kv.ReadLevel) error {
			_, err := r.On(db).At(level).Get(ctx, 1)
			return err
		}
		for name, call := range map[string]func(r renamed) error{
			"Prepare":   func(r renamed) error { return table.Prepare(ctx, db, r) },
			"Get":       func(r renamed) error { return get(r, kv.Linearizable) },
			"local Get": func(r renamed) error { return get(r, kv.Local) },
			"All":       func(r renamed) error { return firstError(r.All(ctx, db)) },
			"local Rows": func(r renamed) error {
				return firstError(r.Query().At(kv.Local).Rows(ctx, db))
			},
			"index": func(renamed) error {
				r := purses[renamedPurse](nil)
				return firstError(table.Index(r, "id", func(p renamedPurse) int { return p.ID }).All(ctx, db, 1))
			},
			"Get in a transaction": func(r renamed) error {
				return kv.Read(ctx, db, func(tx *kv.Tx) error {
					_, err := r.Get(tx, 1)
					return err
				})
			},
			"Mirror": func(r renamed) error {
				ctx, cancel := context.WithCancel(ctx)
				defer cancel()
				_, err := r.Mirror(ctx, db).Get(ctx, 1)
				return err
			},
			"Put": func(r renamed) error { return r.On(db).Put(ctx, 2, renamedPurse{}) },
			"Load": func(r renamed) error {
				_, err := r.On(db).Load(ctx, maps.All(map[int]renamedPurse{2: {}}), table.BulkOptions{})
				return err
			},
		} {
			r := purses[renamedPurse](nil)
			for range 2 {
				err := call(r)
				require.ErrorIs(t, err, table.ErrEncodingMismatch, name)
				require.ErrorContains(t, err, "tag Cents with `msgpack:\"Balance\"`", name)
				require.ErrorContains(t, err, "_ struct{} `table:\"removed=Balance\"`", name)
			}
		}
		require.Equal(t, before, dump(t, db, "purses/"))
	})
}

func TestAUserWhoMayOnlyReadGetsNoRenamedField(t *testing.T) {
	onThreeNodes(t, func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster) {
		require.NoError(t, purses[purse](nil).On(cluster.Store(0)).Put(ctx, 1, purse{1, 500}))
		reader := clientWithRules(t, cluster, "read kv:purses/*")
		_, err := purses[renamedPurse](nil).On(reader).Get(ctx, 1)
		require.ErrorIs(t, err, table.ErrEncodingMismatch)
		got, err := purses[taggedPurse](nil).On(reader).Get(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, 500, got.Cents)
		require.NoError(t, table.Prepare(ctx, reader, purses[barePurse](nil)))
	})
}

func TestAUserWhoMayReadOnlyRowsGetsNoRenamedField(t *testing.T) {
	onThreeNodes(t, func(t *testing.T, ctx context.Context, cluster *kvtest.Cluster) {
		require.NoError(t, purses[purse](nil).On(cluster.Store(0)).Put(ctx, 1, purse{1, 500}))
		reader := clientWithRules(t, cluster, "read kv:purses/row/*")
		for name, err := range readsOfPurse[renamedPurse](ctx, reader) {
			require.ErrorContains(t, err, "tag Cents with `msgpack:\"Balance\"`", name)
		}
		for name, err := range readsOfPurse[struct{ Part purse }](ctx, reader) {
			require.ErrorContains(t, err, "removed=ID,removed=Balance", name)
		}
		for _, reads := range []map[string]error{
			readsOfPurse[taggedPurse](ctx, reader), readsOfPurse[replacedPurse](ctx, reader),
			readsOfPurse[barePurse](ctx, reader), readsOfPurse[widePurse](ctx, reader),
		} {
			for name, err := range reads {
				require.NoError(t, err, name)
			}
		}
	})
}

// readsOfPurse returns the error of each way to read the row 1 as a program's first call.
func readsOfPurse[V any](ctx context.Context, db kv.DB) map[string]error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := map[string]error{}
	for _, level := range []kv.ReadLevel{kv.Linearizable, kv.AtLeastRevision(1)} {
		_, errs[fmt.Sprint("Get at ", level)] = purses[V](nil).On(db).At(level).Get(ctx, 1)
		errs[fmt.Sprint("Rows at ", level)] = firstError(purses[V](nil).Query().At(level).Rows(ctx, db))
	}
	errs["Get in a transaction"] = kv.Read(ctx, db, func(tx *kv.Tx) error {
		_, err := purses[V](nil).Get(tx, 1)
		return err
	})
	_, errs["Mirror"] = purses[V](nil).Mirror(ctx, db).Get(ctx, 1)
	for batch, err := range purses[V](nil).Watch(ctx, db, table.WatchOptions{Initial: true}) {
		if err == nil {
			err = batch.Events[0].Err
		}
		errs["Watch"] = err
		break
	}
	return errs
}

// step prepares a version.
type step func(t *testing.T, db kv.DB, codec table.Codec)

func starts[V any](t *testing.T, db kv.DB, codec table.Codec) {
	require.NoError(t, table.Prepare(t.Context(), db, purses[V](codec)))
}

func isRefused[V any](t *testing.T, db kv.DB, codec table.Codec) {
	require.ErrorIs(t, table.Prepare(t.Context(), db, purses[V](codec)), table.ErrEncodingMismatch)
}

func byRelease011(t *testing.T, db kv.DB, _ table.Codec) { forgetVersions(t, db, "purses") }

// plainJSON has methods that write the names of its fields, and ownJSON has methods that write none.
type (
	plainJSON[T any] struct{ Purse T }
	plainJSONRenamed struct{ Wallet purse }
	ownJSON          struct{ Balance int }
	ownJSONRenamed   struct{ Cents int }
)

func (p plainJSONRenamed) MarshalJSON() ([]byte, error) {
	type plain plainJSONRenamed
	return json.Marshal(plain(p))
}
func (o ownJSON) MarshalJSON() ([]byte, error)        { return fmt.Append(nil, o.Balance), nil }
func (o ownJSONRenamed) MarshalJSON() ([]byte, error) { return fmt.Append(nil, o.Cents), nil }

func TestSequencesOfVersions(t *testing.T) {
	type (
		in[T any] struct{ Part T }
		other     struct{ ID, Limit int }
		embedding struct {
			barePurse
			Balance int
		}
		embeddingRemoval struct{ replacedPurse }
		tree             struct {
			Name     string
			Children []tree
		}
		renamedTree struct {
			Title    string
			Children []renamedTree
		}
		dotted struct {
			A int `msgpack:"a.b" json:"a.b"`
		}
		renamedDotted struct {
			A int `msgpack:"a.c" json:"a.c"`
		}
		outerGains struct {
			Part  barePurse
			Cents int
		}
		outerDeclares struct {
			_     struct{} `table:"removed=Part.Balance"`
			Part  barePurse
			Cents int
		}
		with[T any] struct {
			Balance int
			Part    T
		}
		partRemoved struct {
			_     struct{} `table:"removed=Part"`
			Cents int
		}
		declaredPurse struct {
			_  struct{} `table:"removed=Balance"`
			ID int
		}
		laterPurse struct{ ID, Cents, Rank int }
	)
	for name, steps := range map[string][]step{
		"tag":              {starts[purse], starts[taggedPurse], starts[purse]},
		"declared removal": {starts[purse], starts[replacedPurse], starts[purse], starts[renamedPurse]},
		"new store":        {starts[replacedPurse], starts[purse], starts[replacedPurse], isRefused[other]},
		"skipped version":  {starts[barePurse], starts[replacedPurse], starts[purse]},
		"other removal":    {starts[other], isRefused[replacedPurse]},
		"drop, then add": {
			starts[purse], starts[barePurse], isRefused[renamedPurse], starts[replacedPurse], starts[purse],
		},
		"add, then drop":    {starts[purse], starts[widePurse], starts[renamedPurse], starts[purse]},
		"rollback":          {starts[purse], starts[barePurse], starts[purse], isRefused[renamedPurse]},
		"add on a rollback": {starts[barePurse], starts[purse], starts[barePurse], isRefused[renamedPurse]},
		"former name":       {starts[purse], starts[widePurse], starts[purse], isRefused[renamedPurse]},
		"nested":            {starts[in[purse]], isRefused[in[*renamedPurse]], starts[in[replacedPurse]]},
		"list":              {starts[[]purse], isRefused[[]renamedPurse], starts[[]replacedPurse]},
		"map":               {starts[in[map[string][]purse]], isRefused[in[map[string][]renamedPurse]]},
		"moved out":         {starts[in[purse]], isRefused[outerGains], starts[outerDeclares], starts[in[purse]]},
		"moved in":          {starts[with[barePurse]], isRefused[in[purse]]},
		"moved to a list":   {starts[with[[]barePurse]], isRefused[in[[]purse]]},
		"moved to a map":    {starts[with[map[int]*barePurse]], isRefused[in[map[int]*purse]]},
		"empty struct":      {starts[with[struct{}]], isRefused[in[struct{ Balance int }]]},
		"new struct":        {starts[purse], isRefused[in[purse]]},
		"moved once more":   {starts[with[purse]], starts[with[barePurse]], isRefused[in[purse]]},
		"removed struct":    {starts[in[purse]], isRefused[struct{ Cents int }], starts[partRemoved]},
		"new store, nested": {starts[partRemoved], starts[in[purse]]},
		"new store, later":  {starts[replacedPurse], starts[laterPurse], starts[purse]},
		"late declaration":  {starts[barePurse], starts[declaredPurse], starts[renamedPurse], starts[purse]},
		"embedded":          {starts[purse], starts[embedding], starts[embeddingRemoval]},
		"recursive":         {starts[tree], isRefused[renamedTree]},
		"dots in names":     {starts[dotted], isRefused[renamedDotted]},
		"after 0.11": {
			starts[purse], byRelease011, isRefused[renamedPurse], starts[replacedPurse], starts[purse],
		},
		"admitted by 0.11": {
			starts[purse], starts[replacedPurse], byRelease011,
			starts[renamedPurse], starts[purse], starts[renamedPurse], isRefused[other],
		},
		"older version of 0.11": {
			starts[purse], starts[widePurse], byRelease011, starts[renamedPurse], starts[barePurse], isRefused[other],
			starts[purse],
		},
	} {
		t.Run(name, func(t *testing.T) {
			onEachCodec(t, func(t *testing.T, _ context.Context, store *kv.Store, codec table.Codec) {
				for i, step := range steps {
					t.Log("step", i)
					step(t, store, codec)
				}
			})
		})
	}
}

func TestRenamesFollowTheRulesOfTheCodec(t *testing.T) {
	type (
		aliased struct {
			ID    int
			Cents int `msgpack:"Cents,alias:Balance"`
		}
		aliasedPart struct {
			New purse `msgpack:"New,alias:Old"`
		}
		otherCase struct{ Id, Balance int }
		array     struct {
			_msgpack struct{} `msgpack:",as_array"`
			X, Y     int
		}
		renamedArray struct {
			_msgpack struct{} `msgpack:",as_array"`
			X, Z     int
		}
		permutedArray struct {
			_msgpack struct{} `msgpack:",as_array"`
			Y, X     int
		}
	)
	_, _, _ = array{}._msgpack, renamedArray{}._msgpack, permutedArray{}._msgpack
	for name, test := range map[string]struct {
		codec table.Codec
		steps []step
	}{
		"alias": {nil, []step{starts[purse], starts[aliased]}},
		"nested alias": {nil, []step{
			starts[struct{ Old barePurse }], starts[aliasedPart], starts[struct {
				New  purse `msgpack:"New,alias:Old"`
				Rank int
			}],
		}},
		"case":          {nil, []step{starts[purse], isRefused[otherCase]}},
		"case in JSON":  {table.JSON{}, []step{starts[purse], starts[otherCase]}},
		"array":         {nil, []step{starts[array], isRefused[permutedArray], isRefused[renamedArray]}},
		"plain methods": {table.JSON{}, []step{starts[plainJSON[purse]], isRefused[plainJSONRenamed]}},
		"own methods":   {table.JSON{}, []step{starts[[]ownJSON], isRefused[[]ownJSONRenamed]}},
	} {
		t.Run(name, func(t *testing.T) {
			onStore(t, func(t *testing.T, _ context.Context, store *kv.Store) {
				for _, step := range test.steps {
					step(t, store, test.codec)
				}
			})
		})
	}
}

func TestARefusalShowsEveryDeclaration(t *testing.T) {
	type (
		before struct {
			Blocked bool
			Address struct{ City string }
			Items   []purse
			Access  struct{ Role, Team string }
		}
		after struct {
			Items  []barePurse
			Access struct{ Blocked bool }
		}
	)
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		starts[before](t, store, nil)
		err := table.Prepare(ctx, store, purses[after](nil))
		for _, want := range []string{
			"the new field Blocked in the struct at Access; if you moved it",
			"_ struct{} `table:\"removed=Address,removed=Blocked\"` to table_test.after",
			"_ struct{} `table:\"removed=Role,removed=Team\"` to the struct at Access",
			"_ struct{} `table:\"removed=Balance\"` to table_test.barePurse",
		} {
			require.ErrorContains(t, err, want)
		}
	})
}

func TestARenameBeyondTheRecordedFieldsIsRefused(t *testing.T) {
	type (
		four[T any] struct{ A, B, C, D T }
		// The 340 fields of Wide are no deeper than those of T.
		deep[T any] struct {
			Wide four[four[four[four[int]]]]
			Deep [][][][]T
		}
	)
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		first := purses[deep[purse]](nil).On(store)
		require.NoError(t, first.Put(ctx, 1, deep[purse]{Deep: [][][][]purse{{{{{1, 500}}}}}}))
		_, err := purses[deep[renamedPurse]](nil).On(store).Get(ctx, 1)
		require.ErrorContains(t, err, "removed=Balance")
		isRefused[deep[renamedPurse]](t, store, nil)

		replaced := deep[replacedPurse]{Deep: [][][][]replacedPurse{{{{{Cents: 5}}}}}}
		require.NoError(t, purses[deep[replacedPurse]](nil).On(store).Put(ctx, 2, replaced))
		_, err = purses[deep[purse]](nil).On(store).Get(ctx, 2)
		require.NoError(t, err, "a rollback")
	})
}

func TestAnErasedFieldNeedsNoDeclaration(t *testing.T) {
	onEachCodec(t, func(t *testing.T, ctx context.Context, store *kv.Store, codec table.Codec) {
		require.NoError(t, purses[purse](codec).On(store).Put(ctx, 1, purse{1, 5}))
		erase := func(_ int, p barePurse) (barePurse, error) { return p, nil }
		require.NoError(t, table.Prepare(ctx, store, table.Convert(purses[barePurse](codec), "erase", erase)))
		keep := func(_ int, p renamedPurse) (renamedPurse, error) { return p, nil }
		require.NoError(t, table.Prepare(ctx, store, table.Convert(purses[renamedPurse](codec), "erase", keep)))
	})
}

func TestAConversionMayRenameOnlyTheFieldsThatItReads(t *testing.T) {
	onEachCodec(t, func(t *testing.T, ctx context.Context, store *kv.Store, codec table.Codec) {
		require.NoError(t, purses[purse](codec).On(store).Put(ctx, 1, purse{1, 5}))
		erasing := table.Convert(purses[renamedPurse](codec), "erase",
			func(_ int, p renamedPurse) (renamedPurse, error) { return p, nil })
		require.ErrorIs(t, table.Prepare(ctx, store, erasing), table.ErrEncodingMismatch)

		cents := func(_ int, p purse) (renamedPurse, error) { return renamedPurse{p.ID, 100 * p.Balance}, nil }
		require.NoError(t, table.Prepare(ctx, store, table.Convert(purses[renamedPurse](codec), "cents", cents)))
		got, err := purses[renamedPurse](codec).On(store).Get(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, renamedPurse{1, 500}, got)

		type later struct{ Number, Cents int }
		finished := table.Convert(purses[later](codec), "cents",
			func(int, purse) (later, error) { return later{}, nil })
		require.ErrorIs(t, table.Prepare(ctx, store, finished), table.ErrEncodingMismatch)
	})
}

func keyStarts[K any](t *testing.T, db kv.DB, codec table.Codec) {
	require.NoError(t, table.Prepare(t.Context(), db, table.NewWith[K, int]("purses", table.Options{Codec: codec})))
}

func keyIsRefused[K any](t *testing.T, db kv.DB, codec table.Codec) {
	permuted := table.NewWith[K, int]("purses", table.Options{Codec: codec})
	_, err := permuted.On(db).Get(t.Context(), *new(K))
	require.ErrorIs(t, err, table.ErrEncodingMismatch)
	require.ErrorContains(t, table.Prepare(t.Context(), db, permuted), "restore their order")
}

func TestFieldsOfAKeyCannotChangePlaces(t *testing.T) {
	type (
		debt     struct{ Debtor, Creditor string }
		permuted struct{ Creditor, Debtor string }
		renamed  struct{ From, To string }
		shifted  struct{ Creditor, Bank string }
		route    struct{ From, To debt }
		reversed struct{ To, From debt }
		mixed    struct {
			Debtor string
			Day    int
		}
		otherEncoding struct {
			Day    int
			Debtor string
		}
	)
	for name, steps := range map[string][]step{
		"permuted":   {keyStarts[debt], keyIsRefused[permuted], keyIsRefused[shifted], keyStarts[debt]},
		"renamed":    {keyStarts[debt], keyStarts[renamed], keyStarts[debt]},
		"nested":     {keyStarts[route], keyIsRefused[reversed]},
		"inner":      {keyStarts[struct{ A debt }], keyIsRefused[struct{ B permuted }]},
		"after 0.11": {keyStarts[debt], byRelease011, keyStarts[debt], keyIsRefused[permuted]},
		"empty":      {keyStarts[mixed], keyStarts[otherEncoding], keyStarts[otherEncoding]},
	} {
		t.Run(name, func(t *testing.T) {
			onEachCodec(t, func(t *testing.T, _ context.Context, store *kv.Store, codec table.Codec) {
				for _, step := range steps {
					step(t, store, codec)
				}
			})
		})
	}
}

func TestAPutKeepsAFieldWhoseNameLooksLikeARecord(t *testing.T) {
	type withText struct {
		ID   int
		Text string `json:"#text" msgpack:"#text"`
	}
	onEachCodec(t, func(t *testing.T, ctx context.Context, store *kv.Store, codec table.Codec) {
		require.NoError(t, purses[withText](codec).On(store).Put(ctx, 1, withText{1, "kept"}))
		require.NoError(t, purses[barePurse](codec).On(store).Put(ctx, 1, barePurse{2}))
		got, err := purses[withText](codec).On(store).Get(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, withText{2, "kept"}, got)
	})
}

func TestAWriterThatNeverCallsPrepareBecomesTheLastVersion(t *testing.T) {
	type (
		debt     struct{ Debtor, Creditor string }
		permuted struct{ Creditor, Debtor string }
	)
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		starts[purse](t, store, nil)
		starts[barePurse](t, store, nil)
		require.NoError(t, purses[purse](nil).On(store).Put(ctx, 1, purse{1, 500}))
		time.Sleep(time.Second)
		isRefused[renamedPurse](t, store, nil)

		require.NoError(t, table.New[debt, int]("debts").On(store).Put(ctx, debt{"a", "b"}, 1))
		forgetVersions(t, store, "debts")
		require.NoError(t, table.New[debt, int]("debts").On(store).Put(ctx, debt{"a", "b"}, 2))
		time.Sleep(time.Second)
		require.ErrorIs(t, table.Prepare(ctx, store, table.New[permuted, int]("debts")), table.ErrEncodingMismatch)
	})
}
