package stream_test

import (
	"bytes"
	"context"
	"encoding/gob"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vmihailenco/msgpack/v5"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// These are versions of one job.
type (
	payout        struct{ ID, Amount int }
	renamedPayout struct{ ID, Cents int }
	taggedPayout  struct {
		ID    int
		Cents int `msgpack:"Amount" json:"Amount"`
	}
	replacedPayout struct {
		_         struct{} `table:"removed=Amount"`
		ID, Cents int
	}
	// plainPayout's method leaves the names to the codec, and legacyPayout's reads the former name.
	plainPayout  renamedPayout
	legacyPayout renamedPayout
)

func (p *plainPayout) UnmarshalJSON(data []byte) error {
	return json.Unmarshal(data, (*renamedPayout)(p))
}

func (p *legacyPayout) UnmarshalJSON(data []byte) error {
	var both struct{ ID, Amount, Cents int }
	err := json.Unmarshal(data, &both)
	*p = legacyPayout{both.ID, both.Amount + both.Cents}
	return err
}

// decodeAs decodes a value as a T.
func decodeAs[T any](t *testing.T, codec table.Codec, value any) error {
	marshal := msgpack.Marshal
	if codec != nil {
		marshal = codec.Marshal
	}
	body, err := marshal(value)
	require.NoError(t, err)
	_, err = stream.NewWith[T]("in", codec).Decode(stream.Message{Body: body})
	return err
}

func TestDecodeFailsOnlyForARenamedField(t *testing.T) {
	type (
		in[T any] struct{ Part T }
		optional  struct {
			ID   int
			Note string `msgpack:",omitempty" json:",omitempty"`
		}
	)
	const problem = `Amount" and has the new field Cents`
	old := payout{1, 500}
	for _, codec := range []table.Codec{nil, table.JSON{}} {
		require.ErrorContains(t, decodeAs[renamedPayout](t, codec, old), problem)
		require.ErrorContains(t, decodeAs[in[*renamedPayout]](t, codec, in[payout]{old}), problem)
		require.ErrorContains(t, decodeAs[[]renamedPayout](t, codec, []payout{{}, old}), problem)
		require.ErrorContains(t, decodeAs[map[string]renamedPayout](t, codec, map[string]payout{"a": old}), problem)
		require.ErrorContains(t, decodeAs[struct{ Cents *int }](t, codec, struct{ Amount *int }{new(0)}), problem)

		require.NoError(t, decodeAs[taggedPayout](t, codec, old))
		require.NoError(t, decodeAs[replacedPayout](t, codec, old))
		require.NoError(t, decodeAs[renamedPayout](t, codec, payout{ID: 1}), "zero under either name")
		require.NoError(t, decodeAs[struct{ ID int }](t, codec, old), "only dropped")
		require.NoError(t, decodeAs[struct{ ID, Amount, Cents int }](t, codec, old), "only added")
		require.NoError(t, decodeAs[optional](t, codec, old), "the writer may have omitted Note")
		require.NoError(t, decodeAs[in[any]](t, codec, in[payout]{old}))
	}
	require.ErrorContains(t, decodeAs[plainPayout](t, table.JSON{}, old), problem)
	require.NoError(t, decodeAs[legacyPayout](t, table.JSON{}, old))
}

// sendAs appends a value, and decodes its message as a T.
func sendAs[T, From any](f fixture, codec table.Codec, value From, opts ...stream.AppendOption) error {
	require.NoError(f, kv.Update(f.ctx, f.db, func(tx *kv.Tx) error {
		stream.NewWith[From]("in", codec).Append(tx, value, opts...)
		return nil
	}))
	all := f.messages("in")
	_, err := stream.NewWith[T]("in", codec).Decode(all[len(all)-1])
	return err
}

func TestDecodeTellsARenamedOptionalFieldFromAnOmittedOne(t *testing.T) {
	type (
		in[T any] struct{ Parts []T }
		noted     struct {
			Note string `msgpack:",omitempty" json:",omitempty"`
		}
		tip struct {
			Note   string `msgpack:",omitempty" json:",omitempty"`
			Amount int    `msgpack:",omitempty" json:",omitempty"`
		}
		renamedTip struct {
			Note  string `msgpack:",omitempty" json:",omitempty"`
			Cents int    `msgpack:",omitempty" json:",omitzero"`
		}
		replacedTip struct {
			_     struct{} `table:"removed=Amount"`
			Cents int      `msgpack:",omitempty" json:",omitempty"`
		}
	)
	const problem = `Amount" and has the new field Cents`
	both(t, func(f fixture) {
		old := tip{Amount: 500}
		for _, codec := range []table.Codec{nil, table.JSON{}} {
			require.ErrorContains(f, sendAs[renamedTip](f, codec, old), problem)
			require.ErrorContains(f, sendAs[in[renamedTip]](f, codec, in[*tip]{[]*tip{&old}}), problem)

			require.NoError(f, sendAs[noted](f, codec, old), "an older worker, or one that has only dropped a field")
			require.NoError(f, sendAs[tip](f, codec, noted{"a"}), "only added")
			require.NoError(f, sendAs[replacedTip](f, codec, old))
			require.NoError(f, sendAs[renamedTip](f, codec, tip{Note: "a"}), "zero under either name")
		}
		full := slices.Repeat([]stream.AppendOption{stream.Header("a", "b")}, kvlimit.MaxHeaders)
		require.NoError(f, sendAs[tip](f, nil, old, full...), "the caller's headers have the whole limit")
		large := stream.Header("a", strings.Repeat("b", kvlimit.MaxHeaderBytes-1))
		require.NoError(f, sendAs[tip](f, nil, old, large))
	})
}

// viaMethods has a nested struct, and a method that leaves the names to the codec.
type viaMethods struct{ Access struct{ ID, Amount int } }

func (v *viaMethods) UnmarshalJSON(data []byte) error {
	type plain viaMethods
	return json.Unmarshal(data, (*plain)(v))
}

func TestDecodeFailsForAMovedField(t *testing.T) {
	type (
		bare        struct{ ID int }
		in[T any]   struct{ Access T }
		with[T any] struct {
			Amount int
			Access T
		}
		declared struct {
			_      struct{} `table:"removed=Amount"`
			Access payout
		}
		declaredByPath struct {
			_      struct{} `table:"removed=Access[].Amount"`
			Amount int
			Access []bare
		}
		tip struct {
			ID     int
			Amount int `msgpack:",omitempty" json:",omitempty"`
		}
		withTip[T any] struct {
			Amount int `msgpack:",omitempty" json:",omitempty"`
			Access T
		}
		chain struct {
			Note string `msgpack:",omitempty" json:",omitempty"`
			Next *chain
		}
	)
	const problem = "`table:\"removed=Amount\"`"
	embedded(t, func(f fixture) {
		for _, codec := range []table.Codec{nil, table.JSON{}} {
			old := with[bare]{Amount: 5}
			require.ErrorContains(f, sendAs[in[payout]](f, codec, old), problem)
			require.ErrorContains(f, sendAs[with[bare]](f, codec, in[payout]{payout{1, 5}}), problem)
			require.ErrorContains(f, sendAs[in[[]payout]](f, codec, with[[]bare]{5, []bare{{}}}), problem)
			require.ErrorContains(f, sendAs[in[*payout]](f, codec, with[*bare]{Amount: 5}), problem, "a nil struct")
			require.ErrorContains(f, sendAs[in[tip]](f, codec, withTip[bare]{Amount: 5}), problem, "optional")

			require.NoError(f, sendAs[declared](f, codec, old))
			require.NoError(f, sendAs[declaredByPath](f, codec, in[[]payout]{[]payout{{1, 5}}}))
			require.NoError(f, sendAs[in[payout]](f, codec, with[bare]{}), "zero in either place")
			// An older worker, whose type has the new field's name elsewhere.
			require.NoError(f, sendAs[in[*payout]](f, codec, with[*payout]{Amount: 5}))
			require.NoError(f, sendAs[in[tip]](f, codec, withTip[tip]{Amount: 5}))
			require.NoError(f, sendAs[in[[]*tip]](f, codec, with[[]*tip]{5, []*tip{nil, {}}}))
			require.NoError(f, sendAs[in[chain]](f, codec, with[chain]{5, chain{Next: &chain{Next: new(chain)}}}))
		}
		require.ErrorContains(f, sendAs[viaMethods](f, table.JSON{}, with[bare]{Amount: 5}), problem)
		require.NoError(f, sendAs[viaMethods](f, table.JSON{}, with[payout]{Amount: 5}))
	})
}

func TestAWorkerMayHaveAStructForAPayloadOfAnyType(t *testing.T) {
	type (
		mail struct {
			To string
			CC string `msgpack:",omitempty" json:",omitempty"`
		}
		envelope[T any] struct {
			Trace   string `msgpack:",omitempty" json:",omitempty"`
			Payload T
		}
		opened[T any] struct{ Payload T }
	)
	embedded(t, func(f fixture) {
		for _, codec := range []table.Codec{nil, table.JSON{}} {
			require.NoError(f, sendAs[opened[mail]](f, codec, envelope[any]{"t", mail{To: "a"}}))
			require.NoError(f, sendAs[opened[[]mail]](f, codec, envelope[any]{"t", []mail{{To: "a"}}}))
			require.NoError(f, sendAs[opened[mail]](f, codec, envelope[map[string]string]{"t", map[string]string{"To": "a"}}))
			type bare struct{ To string }
			moved := envelope[map[string]bare]{"t", map[string]bare{"k": {"a"}}}
			require.ErrorContains(f, sendAs[opened[map[string]mail]](f, codec, moved), "removed=Trace")
		}
		require.NoError(f, sendAs[opened[mail]](f, table.JSON{}, envelope[json.RawMessage]{"t", []byte(`{"To":"a"}`)}))
	})
}

// These store a T with their own methods. inText writes no names.
type (
	inGob[T any]  struct{ Value T }
	inJSON[T any] struct{ Value T }
	inText[T any] struct{ Value T }
)

func (v inGob[T]) MarshalBinary() ([]byte, error) {
	var data bytes.Buffer
	err := gob.NewEncoder(&data).Encode(struct{ Value T }(v))
	return data.Bytes(), err
}

func (v *inGob[T]) UnmarshalBinary(data []byte) error {
	return gob.NewDecoder(bytes.NewReader(data)).Decode((*struct{ Value T })(v))
}

func (v inJSON[T]) MarshalText() ([]byte, error) { return json.Marshal(struct{ Value T }(v)) }

func (v *inJSON[T]) UnmarshalText(data []byte) error {
	return json.Unmarshal(data, (*struct{ Value T })(v))
}

func (v inText[T]) MarshalText() ([]byte, error) { return fmt.Append(nil, v.Value), nil }

func (v *inText[T]) UnmarshalText(data []byte) error {
	var p payout
	_, err := fmt.Sscanf(string(data), "{%d %d}", &p.ID, &p.Amount)
	switch value := any(&v.Value).(type) {
	case *payout:
		*value = p
	case *renamedPayout:
		*value = renamedPayout{p.ID, p.Amount}
	}
	return err
}

func TestDecodeFailsForARenameInsideMarshalingMethods(t *testing.T) {
	type in[T any] struct{ Parts []T }
	const problem = `Value.Amount" and have the new field`
	embedded(t, func(f fixture) {
		old := inGob[payout]{payout{1, 500}}
		require.ErrorContains(f, sendAs[inGob[renamedPayout]](f, nil, old), problem)
		require.ErrorContains(f, sendAs[in[inGob[renamedPayout]]](f, nil, in[inGob[payout]]{[]inGob[payout]{old}}), problem)
		require.NoError(f, sendAs[inGob[replacedPayout]](f, nil, old))
		require.NoError(f, sendAs[inGob[struct{ ID int }]](f, nil, old), "only dropped")
		require.NoError(f, sendAs[inGob[struct{ ID, Amount, Cents int }]](f, nil, old), "only added")
		for _, codec := range []table.Codec{nil, table.JSON{}} {
			require.ErrorContains(f, sendAs[inJSON[renamedPayout]](f, codec, inJSON[payout](old)), problem)
			require.NoError(f, sendAs[inJSON[taggedPayout]](f, codec, inJSON[payout](old)))
			require.NoError(f, sendAs[inText[renamedPayout]](f, codec, inText[payout](old)))
		}
	})
}

func TestAJobWithARenamedFieldIsKept(t *testing.T) {
	embedded(t, func(f fixture) {
		old := stream.New[payout]("in")
		require.NoError(f, kv.Update(f.ctx, f.db, func(tx *kv.Tx) error {
			old.Append(tx, payout{1, 500})
			return nil
		}))
		stop := f.background(func(ctx context.Context) error {
			opts := stream.WorkOptions{Logger: quiet, MaxAttempts: 2}
			return stream.New[renamedPayout]("in").Work(ctx, f.db, "c", opts,
				func(_ context.Context, job stream.Job[renamedPayout]) error {
					f.Errorf("the handler got %+v", job.Value)
					return nil
				})
		})
		defer stop()
		f.await(func(c stream.ConsumerInfo) bool { return c.Dead == 1 })
		kept, err := old.Decode(f.deadJobs()[0].Message)
		require.NoError(f, err)
		require.Equal(f, payout{1, 500}, kept)
	})
}
