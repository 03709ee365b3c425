package server

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/share"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/subgroups"
	"github.com/ledgerkv/ledgerkv/examples/broker/namesrv"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

type clientAt string

func (c clientAt) Host() string { return string(c) }

func TestOneHostCannotUseUpTopicsGroupsOrOffsets(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	m := o.broker.master.Load()
	check := func(limit int, add func(ctx context.Context, i int) bool) {
		t.Helper()
		busy := share.WithClient(t.Context(), clientAt("127.0.0.1"))
		added := 0
		for add(busy, added) {
			added++
		}
		require.Equal(t, limit/4*3, added)
		require.True(t, add(share.WithClient(t.Context(), clientAt("other")), added))
	}
	for prefix, limit := range map[string]int{"t": maxAutoTopics, retryPrefix: maxGroupTopics} {
		check(limit, func(ctx context.Context, i int) bool {
			return m.settings.reserve(ctx, namesrv.Topic{Name: fmt.Sprint(prefix, i)}, maxAutoTopics) == nil
		})
	}
	o.refused(remoting.NoPermission, "kept for other hosts", remoting.SendMessage, "x", "topic", "orders")
	o.must(remoting.CreateTopic, "", "topic", "orders")

	check(maxStoredOffsets/1024, func(ctx context.Context, _ int) bool {
		fits, _ := m.offsetQuota.reserve(ctx, 1024, maxStoredOffsets)
		return fits
	})

	w := subgroups.NewWriter(m.subgroups, m.isMaster())
	for i := range subgroups.MaxAutoGroups {
		w.Want(share.WithClient(t.Context(), clientAt("busy")), fmt.Sprint(i))
	}
	w.Want(share.WithClient(t.Context(), clientAt("other")), "billing")
	require.Len(t, w.Wanted(), subgroups.MaxAutoGroups/4*3+1)
}
