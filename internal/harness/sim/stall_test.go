package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
)

// A leader whose disk stops answering is succeeded within two seconds, though its heartbeats go on.
func TestAStalledDiskIsLeft(t *testing.T) {
	changing(t, func(m *members) {
		stalled := m.leader()
		body := []byte("x")
		_, err := stalled.node.Group(kvGroup).Append(t.Context(), replica.AppendOptions{Async: true}, body)
		require.NoError(t, err)
		m.stalled = stalled
		began := m.Now()
		m.until("another leader", func() bool {
			leader := m.Leader(kvGroup)
			return leader != nil && leader != stalled
		})
		require.Less(t, m.Now()-began, 2*time.Second)
		m.write(5)
		m.stalled = nil
		m.settled(m.servers...)
	})
}

// A leader whose state machine hangs is succeeded within four seconds, though it still commits.
func TestAStuckMachineIsLeft(t *testing.T) {
	changing(t, func(m *members) {
		stuck := m.leader()
		m.stuck = stuck
		body := []byte("x")
		_, err := stuck.node.Group(kvGroup).Append(t.Context(), replica.AppendOptions{Async: true}, body)
		require.NoError(t, err)
		began := m.Now()
		m.until("another leader", func() bool {
			leader := m.Leader(kvGroup)
			return leader != nil && leader != stuck
		})
		require.Less(t, m.Now()-began, 4*time.Second)
		m.write(5)
		m.stuck = nil
		m.settled(m.servers...)
	})
}
