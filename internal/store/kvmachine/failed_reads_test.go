package kvmachine_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

var errUnreadable = errors.New("unreadable")

// unreadableEngine fails the read of a view that takes countdown to 0.
type unreadableEngine struct {
	statemachine.Engine
	countdown int
}

func (e *unreadableEngine) fails() bool {
	e.countdown--
	return e.countdown == 0
}

func (e *unreadableEngine) View(rev statemachine.Revision) (statemachine.View, error) {
	if e.fails() {
		return nil, errUnreadable
	}
	v, err := e.Engine.View(rev)
	return unreadableView{v, e}, err
}

type unreadableView struct {
	statemachine.View
	engine *unreadableEngine
}

func (v unreadableView) Get(key []byte) (statemachine.Item, bool, error) {
	if v.engine.fails() {
		return statemachine.Item{}, false, errUnreadable
	}
	return v.View.Get(key)
}

func (v unreadableView) Range(opts statemachine.RangeOptions, fn func(statemachine.Item) bool) error {
	if v.engine.fails() {
		return errUnreadable
	}
	return v.View.Range(opts, fn)
}

func (v unreadableView) Events(from statemachine.Revision, fn func(statemachine.Event) bool) error {
	if v.engine.fails() {
		return errUnreadable
	}
	return v.View.Events(from, fn)
}

func TestEachFailedReadOfTheEngineReachesTheCaller(t *testing.T) {
	t.Parallel()
	engine := &unreadableEngine{Engine: btree.New()}
	m := machine(t, engine)
	for range 2 {
		txn(t, m, model.Do(model.Put(b("a"), nil), model.Put(b("b"), nil)))
	}
	for name, read := range map[string]func() (any, error){
		"Get":   func() (any, error) { return m.Get(b("a"), 1) },
		"Range": func() (any, error) { return m.Range(t.Context(), model.RangeOptions{}) },
		"ReadTxn": func() (any, error) {
			return m.ReadTxn(t.Context(), model.If(model.Version(b("a")).Equals(2)).Then(model.Get(b("b"))))
		},
		"lent keys":     func() (any, error) { return borrowKeys(m, model.Latest, false, [][]byte{b("a"), b("b")}) },
		"lent range":    func() (any, error) { return borrowRange(m, model.RangeOptions{}, false) },
		"DeleteStepEnd": func() (any, error) { return kvmachine.DeleteStepEnd(m, nil, b("a"), b("c"), 2) },
		"a watch with previous values": func() (any, error) {
			w, err := m.Watch(model.WatchOptions{Revision: 2, Previous: true}, func() {})
			require.NoError(t, err)
			defer w.Close()
			batch, _, err := w.Next()
			return batch, err
		},
	} {
		engine.countdown = 0
		_, err := read()
		require.NoError(t, err, name)
		reads := -engine.countdown
		require.Greater(t, reads, 1, name)
		for n := 1; n <= reads; n++ {
			engine.countdown = n
			_, err := read()
			require.ErrorIs(t, err, errUnreadable, "%s, read %d", name, n)
		}
	}
}
