package fsm_test

import (
	"errors"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/fsm"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

func openCounter(t *testing.T) (statemachine.Machine, *Counter) {
	counter := new(Counter)
	m, err := fsm.Factory(func() *Counter { return counter }).Open(statemachine.Place{})
	require.NoError(t, err)
	return m, counter
}

func TestAnEntryIsAppliedOnce(t *testing.T) {
	m, counter := openCounter(t)
	entries := []statemachine.Entry{{Index: 2, Body: []byte("1")}, {Index: 4, Body: []byte("10")}}
	results := make([]statemachine.Result, len(entries))
	require.NoError(t, m.Apply(entries[:1], 3, results))
	require.NoError(t, m.Apply(entries, 5, results))
	require.EqualValues(t, 11, counter.N)
	require.EqualValues(t, 5, m.Applied())
}

// chunks yields its data, and then its error.
type chunks struct {
	data [][]byte
	err  error
}

func (c *chunks) Next() (chunk []byte, _ error) {
	if len(c.data) == 0 {
		return nil, c.err
	}
	chunk, c.data = c.data[0], c.data[1:]
	return chunk, nil
}

// The node tries another snapshot after an error of Restore, and stops after one of Apply.
func TestRestoreTellsDamageFromAFaultOfTheMachine(t *testing.T) {
	magic, state, damage := []byte("LKVFSM\x00\x01"), []byte(`{"N":7}`), errors.New("wrong digest")
	for _, data := range [][][]byte{nil, {magic}, {magic, state}} {
		m, _ := openCounter(t)
		require.ErrorIs(t, m.Restore(&chunks{data, damage}), damage)
	}
	for want, data := range map[string][][]byte{"not written by package fsm": {state}, "Restore failed": {magic}} {
		m, _ := openCounter(t)
		require.NoError(t, m.Restore(&chunks{data, io.EOF}))
		require.ErrorContains(t, m.Apply([]statemachine.Entry{{Index: 1}}, 1, make([]statemachine.Result, 1)), want)
	}
	m, counter := openCounter(t)
	require.NoError(t, m.Restore(&chunks{[][]byte{magic[:3], magic[3:], state}, io.EOF}))
	require.EqualValues(t, 7, counter.N)
}
