package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Factory returns a state machine factory to use in kv.MachineGroup or node.GroupOptions. The node
// may call newMachine repeatedly and on any goroutine, for example to install a snapshot. Each call
// must return a new machine in the initial state. The new machine must not share mutable memory
// with earlier machines.
func Factory[M Machine](newMachine func() M) statemachine.Factory {
	return &factory{newMachine: func() Machine { return newMachine() }}
}

type factory struct {
	newMachine func() Machine

	mu sync.Mutex
	// previous is the machine that was created last.
	previous Machine
}

// Open reports a fault of newMachine through the adapter, so that only this group fails.
func (f *factory) Open(statemachine.Place) (statemachine.Machine, error) {
	m := &adapter{}
	m.fail(protect("the function passed to Factory", func() (err error) {
		m.state, err = f.create()
		return err
	}))
	return m, nil
}

// create refuses a machine that was returned before, since it would apply entries twice.
func (f *factory) create() (Machine, error) {
	state := f.newMachine()
	v := reflect.ValueOf(state)
	if state == nil || (v.Kind() == reflect.Pointer && v.IsNil()) {
		return nil, errors.New("expected a new machine, found nil")
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if v.Kind() == reflect.Pointer && v.Type().Elem().Size() > 0 && state == f.previous {
		return nil, errors.New("expected a new machine, found the one that it returned before")
	}
	f.previous = state
	return state, nil
}

// Drop and Epochs have nothing to do, as the state is in memory.
func (f *factory) Drop(statemachine.Place) error           { return nil }
func (f *factory) Epochs(uint64, string) ([]uint64, error) { return nil, nil }

// The values of statemachine.Result.Value (docs/internals/format/snapshots.md, "State machines of package fsm").
const (
	outcomeApplied  = 0 // Data is the result
	outcomeRejected = 1 // Data is the error's text
	outcomeTooLarge = 2
)

// adapter runs a Machine as a statemachine.Machine.
type adapter struct {
	// state is nil if it could not be created. gate guards what it points to.
	state Machine
	gate  gate
	// applied belongs to the goroutine that calls Apply or Restore.
	applied statemachine.Index
	// failure is the first error or panic of the user's code. It stops the replica at the next TryEnter.
	failure atomic.Pointer[error]
}

var _ statemachine.ResultCodec = (*adapter)(nil)

// fail records err, unless it is nil. It returns the first failure.
func (m *adapter) fail(err error) error {
	if err != nil {
		m.failure.CompareAndSwap(nil, &err)
	}
	return m.failed()
}

func (m *adapter) failed() error {
	if err := m.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// protect calls the user's code, and returns its error or panic. The argument what names the call
// in that error.
func protect(what string, call func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("fsm: %s panicked: %s\n\n%s", what, fault.Text(v), debug.Stack())
		}
	}()
	if err := call(); err != nil {
		return fmt.Errorf("fsm: %s failed: %w", what, fault.Contain(err))
	}
	return nil
}

// TryEnter and Leave surround each turn of the node's applier; see the interface gate in package node.
func (m *adapter) TryEnter(wake func()) (bool, error) {
	if err := m.failed(); err != nil {
		m.gate.leave()
		return false, err
	}
	return m.gate.tryEnter(wake), nil
}

func (m *adapter) Leave() { m.gate.leave() }

func (m *adapter) Apply(
	entries []statemachine.Entry, applied statemachine.Index, results []statemachine.Result,
) error {
	for i := range entries {
		if entries[i].Index <= m.applied {
			continue
		}
		if err := m.failed(); err != nil {
			return err
		}
		if err := protect("Apply", func() error { return m.apply(&entries[i], &results[i]) }); err != nil {
			return m.fail(fmt.Errorf("entry %d: %w", entries[i].Index, err))
		}
		m.applied = entries[i].Index
	}
	m.applied = max(m.applied, applied)
	return nil
}

func (m *adapter) apply(e *statemachine.Entry, out *statemachine.Result) error {
	result, err := m.state.Apply(Entry{Index: e.Index, Time: time.Unix(0, e.Time).UTC(), Body: bytes.Clone(e.Body)})
	if fault.Is(err, ErrRejected) {
		text := err.Error()
		out.Value, result = outcomeRejected, []byte(text[:min(len(text), MaxResultBytes)])
	} else if err != nil {
		return err
	}
	if len(result) > MaxResultBytes {
		out.Value = outcomeTooLarge
	} else if len(result) > 0 && !e.Unheard {
		out.Data = bytes.Clone(result)
	}
	return nil
}

func (m *adapter) Applied() statemachine.Index { return m.applied }
func (m *adapter) Durable() statemachine.Index { return 0 }
func (m *adapter) Flush() error                { return nil }

// Close admits the reads that wait for an applier that will not return to this machine.
func (m *adapter) Close() error {
	m.gate.leave()
	return nil
}

func (m *adapter) AppendResult(dst []byte, data any) []byte {
	result, _ := data.([]byte)
	return append(dst, result...)
}

func (m *adapter) DecodeResult(b []byte) (any, error) {
	if len(b) == 0 {
		return nil, nil
	}
	return bytes.Clone(b), nil
}
