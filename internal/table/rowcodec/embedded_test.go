package rowcodec

import (
	"errors"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vmihailenco/msgpack/v5"
)

// numberBase is stored as a number.
type numberBase Base

func (b numberBase) MarshalMsgpack() ([]byte, error)     { return msgpack.Marshal(b.ID) }
func (b *numberBase) UnmarshalMsgpack(data []byte) error { return msgpack.Unmarshal(data, &b.ID) }

// renamedBase is stored as a map with a key of its own, and ignores other keys.
type renamedBase Base

func (b renamedBase) MarshalMsgpack() ([]byte, error) {
	return msgpack.Marshal(map[string]int{"i": b.ID})
}

func (b *renamedBase) UnmarshalMsgpack(data []byte) error {
	var fields map[string]int
	err := msgpack.Unmarshal(data, &fields)
	b.ID = fields["i"]
	return err
}

// checkedBase is stored like Base, and validated when it is read.
type checkedBase Base

func (b checkedBase) MarshalMsgpack() ([]byte, error) { return msgpack.Marshal(Base(b)) }
func (b *checkedBase) UnmarshalMsgpack(data []byte) error {
	err := msgpack.Unmarshal(data, (*Base)(b))
	if b.ID < 0 {
		return errors.New("negative ID")
	}
	return err
}

type (
	inlinedRow struct {
		Base
		N int
	}
	textRow struct {
		textBase
		N int
	}
	pointerRow struct {
		*textBase
		N int
	}
	numberRow struct {
		numberBase
		N int
	}
	renamedRow struct {
		renamedBase
		N int
	}
	checkedRow struct {
		checkedBase
		N int
	}
	// ambiguousRow inherits no methods.
	ambiguousRow struct {
		textBase
		digest
		N int
	}
)

func TestRowsFromBeforeAnEmbeddedStructHadMethodsDecode(t *testing.T) {
	old := mustMarshal(t, msgpackFormat, inlinedRow{Base{1}, 2})
	for _, want := range []any{
		textRow{textBase{1}, 2}, pointerRow{&textBase{1}, 2}, numberRow{numberBase{1}, 2},
		renamedRow{renamedBase{1}, 2}, checkedRow{checkedBase{1}, 2}, ambiguousRow{textBase{1}, digest{}, 2},
		struct{ textRow }{textRow{textBase{1}, 2}}, struct{ textBase }{textBase{1}},
		struct{ numberRow }{numberRow{numberBase{1}, 2}}, struct{ renamedBase }{renamedBase{1}},
	} {
		t.Run(reflect.TypeOf(want).String(), func(t *testing.T) {
			requireReads(t, msgpackFormat, old, want)
			requireReads(t, msgpackFormat, mustMarshal(t, msgpackFormat, want), want)
		})
	}
	list := mustMarshal(t, msgpackFormat, []*inlinedRow{{Base{1}, 2}, {Base{3}, 4}})
	requireReads(t, msgpackFormat, list, []*renamedRow{{renamedBase{1}, 2}, {renamedBase{3}, 4}})
	requireReads(t, msgpackFormat, list, []*struct{ renamedBase }{{renamedBase{1}}, {renamedBase{3}}})
	other := mustMarshal(t, msgpackFormat, map[string]string{"ID": "a"})
	require.ErrorContains(t, unmarshal(msgpackFormat, other, new(textRow)), "ID")
}

func TestPromotedMethodsDecodeWhatTheyWrote(t *testing.T) {
	requireReads(t, msgpackFormat, mustMarshal(t, msgpackFormat, renamedBase{1}), renamedRow{renamedBase{1}, 0})
	mixed := mustMarshal(t, msgpackFormat, map[string]int{"i": 1, "ID": 7, "N": 2})
	requireReads(t, msgpackFormat, mixed, renamedRow{renamedBase{1}, 2})
	invalid := mustMarshal(t, msgpackFormat, Base{-1})
	require.ErrorContains(t, unmarshal(msgpackFormat, invalid, new(checkedRow)), "negative ID")
}

func TestInlinedFieldsCountOnlyWithoutTheirStruct(t *testing.T) {
	rewrite := func(stored map[string]any) (fields map[string]any) {
		data := mustMarshal(t, msgpackFormat, stored)
		requireReads(t, msgpackFormat, data, textRow{textBase{1}, 0})
		updated := mustMarshal(t, msgpackFormat, textRow{textBase{5}, 0})
		merged, err := Msgpack(reflect.TypeFor[textRow]()).KeepUnknown(data, updated, nil)
		require.NoError(t, err)
		require.NoError(t, msgpack.Unmarshal(merged, &fields))
		return fields
	}
	fields := rewrite(map[string]any{"ID": 1, "Other": 2})
	require.NotContains(t, fields, "ID")
	require.Contains(t, fields, "Other")
	require.Contains(t, rewrite(map[string]any{"textBase": textBase{1}, "ID": 2}), "ID")
}
