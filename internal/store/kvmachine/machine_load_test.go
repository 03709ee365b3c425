package kvmachine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// observedEngine calls between after each attribute that it hands out.
type observedEngine struct {
	*btree.Engine
	between func()
}

func (e *observedEngine) Attributes(fn func(statemachine.Attribute) bool) error {
	return e.Engine.Attributes(func(a statemachine.Attribute) bool {
		defer e.between()
		return fn(a)
	})
}

// TestReadersSeeNoPartOfRestoredLeases: Leases and LeaseStatus may be called from any goroutine,
// also while a snapshot is loaded.
func TestReadersSeeNoPartOfRestoredLeases(t *testing.T) {
	t.Parallel()
	source := newFed(t)
	for id := model.LeaseID(1); id <= 3; id++ {
		source.ok(AppendGrant(nil, id, time.Minute))
	}
	source.put("k", 2)
	snapshot, err := source.Image()
	require.NoError(t, err)
	defer snapshot.Close()

	engine := &observedEngine{Engine: btree.New()}
	m := NewMachine(engine)
	engine.between = func() { require.Empty(t, m.Leases()) }
	read := make(chan []model.LeaseStatus)
	go func() { read <- m.Leases() }() // for the race detector
	require.NoError(t, m.Restore(snapshot))
	require.Contains(t, []int{0, 3}, len(<-read))
	require.Equal(t, source.Leases(), m.Leases())
}
