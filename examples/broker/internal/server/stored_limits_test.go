package server

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/subgroups"
	"github.com/ledgerkv/ledgerkv/examples/broker/namesrv"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

func TestOneHostCanCreateTopicsGroupsAndOffsetsUpToTheLimits(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	m := o.broker.master.Load()
	const left = 8
	for i := range maxAutoTopics - left {
		require.NoError(t, m.settings.reserve(namesrv.Topic{Name: fmt.Sprint("used", i)}, maxAutoTopics))
	}
	for i := range left {
		o.must(remoting.SendMessage, "x", "topic", fmt.Sprint("t", i))
	}
	o.refused(remoting.NoPermission, "16000 topics", remoting.SendMessage, "x", "topic", "orders")

	for range maxStoredOffsets / 1024 {
		fits, err := m.offsetQuota.reserve(t.Context(), 1024, maxStoredOffsets)
		require.NoError(t, err)
		require.True(t, fits)
	}

	w := subgroups.NewWriter(m.subgroups, m.isMaster())
	for i := range subgroups.MaxAutoGroups {
		w.Want(fmt.Sprint(i))
	}
	require.Len(t, w.Wanted(), subgroups.MaxAutoGroups)
}
